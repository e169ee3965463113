namespace Diststore.Client;

/// <summary>Options of <c>AddDiststore</c> for a configuration.</summary>
public sealed class DiststoreConfigurationOptions
{
    /// <summary>
    /// The options of the client. By default they come from the section <c>Diststore</c> of the configuration.
    /// </summary>
    public DiststoreClientOptions Client { get; } = new();

    /// <summary>
    /// Indicates whether the application can start if the values cannot be read in time. Then it starts with those of
    /// <see cref="LastKnownFile"/>, or without values. The default is false: the start fails.
    /// </summary>
    public bool Optional { get; set; }

    /// <summary>
    /// A file that the provider writes after each change, or null for none. It contains all values, also secrets. Only
    /// the user of the process can read it.
    /// </summary>
    public string? LastKnownFile { get; set; }

    /// <summary>
    /// The maximum time to wait for the values when the configuration is built. The default is 10 seconds.
    /// </summary>
    public TimeSpan StartTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Called when the values cannot be followed or used, or the file cannot be read or written. The provider keeps the
    /// last values and tries again. The callback must not throw. Without one, the provider writes a line to standard
    /// error.
    /// </summary>
    public Action<Exception>? OnError { get; set; }
}
