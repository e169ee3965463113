namespace Diststore.Client;

/// <summary>Options of the configuration source that <c>AddDiststore</c> adds.</summary>
public sealed class DiststoreConfigurationOptions
{
    /// <summary>
    /// The options of the client. By default they come from the section <c>Diststore</c> of the configuration.
    /// </summary>
    public DiststoreClientOptions Client { get; } = new();

    /// <summary>
    /// Indicates whether the application can start if the configuration values cannot be read from the cluster in time.
    /// The application then starts with the values in <see cref="LastKnownFile"/>, or without values. The default is
    /// false: the start fails.
    /// </summary>
    public bool Optional { get; set; }

    /// <summary>
    /// A file in which the configuration provider saves all values after each change, or null for no file. The values
    /// include any secrets, so only the user of the process can read the file.
    /// </summary>
    public string? LastKnownFile { get; set; }

    /// <summary>
    /// The maximum time to wait for the values when the configuration is built. The default is 10 seconds.
    /// </summary>
    public TimeSpan StartTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Called when the watch of the keys fails, a value is invalid or stops being JSON, or
    /// <see cref="LastKnownFile"/> cannot be read or written. An invalid key keeps its last good value. The callback
    /// must not throw. Without a callback, the provider writes a line to standard error.
    /// </summary>
    public Action<Exception>? OnError { get; set; }
}
