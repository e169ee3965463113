using System.ComponentModel;

namespace Diststore.Server.Settings.Values;

/// <summary>A list in a setting, with commas between its items. The binder also fills it from an array.</summary>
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
