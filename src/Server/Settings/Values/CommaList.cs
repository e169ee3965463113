using System.ComponentModel;

namespace Diststore.Server.Settings.Values;

/// <summary>
/// A list in a setting, with commas between its items. A settings file may give the list as a JSON array instead.
/// </summary>
[TypeConverter(typeof(Converter))]
public sealed class CommaList : List<string>
{
    /// <inheritdoc/>
    public override string ToString() => string.Join(',', this);

    private sealed class Converter : TextConverter
    {
        protected override CommaList Parse(string text) =>
            text.Length == 0 ? [] : [.. text.Split(',', StringSplitOptions.TrimEntries)];
    }
}
