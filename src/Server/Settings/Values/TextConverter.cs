using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

/// <summary>Converts the bounds of a <c>RangeAttribute</c> to the setting's type.</summary>
internal abstract class TextConverter(Func<string, object> parse) : TypeConverter
{
    public override bool CanConvertFrom(ITypeDescriptorContext? context, Type sourceType) =>
        sourceType == typeof(string);

    public override object ConvertFrom(ITypeDescriptorContext? context, CultureInfo? culture, object value) =>
        parse((string)value);
}
