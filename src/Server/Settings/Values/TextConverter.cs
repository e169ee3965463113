using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

/// <summary>Converts the text of a setting to its type, for the configuration binder and for ranges.</summary>
internal abstract class TextConverter : TypeConverter
{
    public override bool CanConvertFrom(ITypeDescriptorContext? context, Type sourceType) =>
        sourceType == typeof(string);

    public override object ConvertFrom(ITypeDescriptorContext? context, CultureInfo? culture, object value) =>
        Parse((string)value);

    /// <exception cref="ConfigurationException">The text is invalid. The message does not quote it.</exception>
    protected abstract object Parse(string text);
}
