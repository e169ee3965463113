namespace Diststore.Core.Model;

/// <summary>
/// The rule for names of nodes and clusters. These names become names of directories, so a name of only dots, such as
/// <c>..</c>, is not allowed.
/// </summary>
public static class NodeNames
{
    /// <summary>The limit of a name, in characters.</summary>
    public const int MaxLength = 64;

    /// <summary>Describes a valid name.</summary>
    public const string Format = "1 to 64 letters, digits, dots, dashes or underscores, not dots alone";

    /// <summary>Returns whether this is a valid name.</summary>
    public static bool IsValid(string name) =>
        name.Length is >= 1 and <= MaxLength && name.All(IsAllowed) && name.Any(static c => c != '.');

    private static bool IsAllowed(char c) => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_';
}
