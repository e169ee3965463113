using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

/// <summary>
/// Converts the text of a setting to the setting's type. The configuration binder and <c>RangeAttribute</c> use this
/// converter.
/// </summary>
internal abstract class TextConverter : TypeConverter
{
    public override bool CanConvertFrom(ITypeDescriptorContext? context, Type sourceType) =>
        sourceType == typeof(string);

    public override object ConvertFrom(ITypeDescriptorContext? context, CultureInfo? culture, object value) =>
        Parse((string)value);

    /// <exception cref="ConfigurationException">The text is invalid. The message does not quote the text.</exception>
    protected abstract object Parse(string text);
}
