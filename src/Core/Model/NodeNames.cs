namespace Diststore.Core.Model;

/// <summary>The rule for names of nodes and clusters. Directories have these names, so <c>..</c> is none.</summary>
public static class NodeNames
{
    /// <summary>The limit of a name, in characters.</summary>
    public const int MaxLength = 64;

    /// <summary>Describes a valid name.</summary>
    public const string Format = "1 to 64 letters, digits, dots, dashes or underscores, not dots alone";

    /// <summary>Returns whether this is a valid name.</summary>
    public static bool IsValid(string name)
    {
        ArgumentNullException.ThrowIfNull(name);
        return name.Length is >= 1 and <= MaxLength
            && name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_')
            && name.Any(static c => c != '.');
    }
}
