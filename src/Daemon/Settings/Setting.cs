namespace Diststore.Settings;

/// <summary>A row of a settings table.</summary>
/// <typeparam name="T">The program's settings.</typeparam>
/// <param name="Name">The name below "Diststore:", such as <c>Http:Port</c>.</param>
/// <param name="Default">The default, as a value or a description.</param>
/// <param name="Takes">The valid values. Completes the message "NAME takes ...".</param>
/// <param name="TryTake">Parses and stores a value; returns <see langword="false"/> if it is invalid.</param>
/// <param name="Bounds">The smallest and the largest valid value, or nothing.</param>
public sealed record Setting<T>(string Name, string Default, string Takes, Func<T, string, bool> TryTake, params string[] Bounds)
{
    /// <summary>
    /// If this setting names a file with a secret: the setting for the secret itself. <see cref="TryTake"/> gets the
    /// content of the file.
    /// </summary>
    public string? FileOf { get; init; }
}
