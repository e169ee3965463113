namespace Diststore.Server.Settings.Values;

/// <summary>
/// A list in a setting, with commas between its items. A settings file may give the list as a JSON array instead.
/// </summary>
public sealed class CommaList : List<string>
{
    /// <inheritdoc/>
    public override string ToString() => string.Join(',', this);

    internal static CommaList Parse(string text) =>
        text.Length == 0 ? [] : [.. text.Split(',', StringSplitOptions.TrimEntries)];
}
