using System.Globalization;
using System.Reflection;

namespace Diststore.Settings;

/// <summary>
/// Declares a property as a setting. Its initial value is the default. The help, the example file and docs/settings.md are made from
/// these declarations.
/// </summary>
/// <param name="name">The name below "Diststore:", such as <c>Http:Port</c>.</param>
/// <param name="text">The purpose, in sentences.</param>
[AttributeUsage(AttributeTargets.Property, AllowMultiple = true, Inherited = false)]
public abstract class SettingDeclarationAttribute(string name, string text) : Attribute
{
    /// <summary>The name below "Diststore:".</summary>
    public string Name => name;

    /// <summary>The purpose, in sentences.</summary>
    public string Text => text;

    /// <summary>The valid values. Completes the message "NAME takes ...".</summary>
    public string Takes { get; init; } = "true or false";

    /// <summary>Describes a default that is no fixed value.</summary>
    public string? Default { get; init; }

    /// <summary>The name of a static method of the same class that parses a value. It returns null for an invalid one.</summary>
    public string? Parser { get; init; }

    /// <summary>If this setting names a file with a secret: the setting for the secret itself. The parser gets the file's content.</summary>
    public string? FileOf { get; init; }

    /// <summary>The smallest and the largest valid value, or nothing.</summary>
    public IReadOnlyList<string> Bounds { get; protected init; } = [];

    /// <summary>Returns the value for the property, or <see langword="null"/> if the text is invalid.</summary>
    internal object? Parse(PropertyInfo property, string value)
    {
        Type type = property.PropertyType;
        if (Parser is not null)
        {
            MethodInfo parser = property.DeclaringType!.GetMethod(Parser, BindingFlags.Static | BindingFlags.NonPublic | BindingFlags.FlattenHierarchy)!;
            return parser.Invoke(null, BindingFlags.DoNotWrapExceptions, null, [value], null);
        }

        if (Bounds is [var min, var max])
        {
            return Read(value) is { } read && read.CompareTo(Read(min)) >= 0 && read.CompareTo(Read(max)) <= 0
                ? Convert.ChangeType(read, type, CultureInfo.InvariantCulture)
                : null;
        }

        return type == typeof(bool) ? (bool.TryParse(value, out bool flag) ? flag : null)
            : value.Length > 0 && !value.Contains('\0', StringComparison.Ordinal) ? value : null;
    }

    /// <summary>Returns a value as it is written in settings.</summary>
    internal virtual string Format(object? value) => value switch
    {
        null or IReadOnlyCollection<string> { Count: 0 } => "none",
        bool flag => flag ? "true" : "false",
        _ => Convert.ToString(value, CultureInfo.InvariantCulture)!,
    };

    /// <summary>Reads a value of a setting with <see cref="Bounds"/>; <see langword="null"/> if it is malformed.</summary>
    private protected virtual IComparable? Read(string value) =>
        long.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;
}

/// <summary>Declares a setting that takes true or false, a name of an enumeration, a text, or what its parser accepts.</summary>
public sealed class SettingAttribute(string name, string text) : SettingDeclarationAttribute(name, text);

/// <summary>Declares a setting that takes a whole number.</summary>
public sealed class NumberSettingAttribute : SettingDeclarationAttribute
{
    /// <summary>Declares the setting with its range, both ends included.</summary>
    public NumberSettingAttribute(string name, int min, int max, string text)
        : base(name, text) => (Bounds, Takes) = ([$"{min}", $"{max}"], $"{min} to {max}");
}

/// <summary>Declares a setting that takes a port.</summary>
public sealed class PortSettingAttribute : SettingDeclarationAttribute
{
    /// <summary>Declares the setting.</summary>
    public PortSettingAttribute(string name, string text)
        : base(name, text) => (Bounds, Takes) = (["1", "65535"], "a port from 1 to 65535");
}

/// <summary>Declares a setting that takes a size in bytes.</summary>
public sealed class SizeSettingAttribute : SettingDeclarationAttribute
{
    private static readonly (string Name, int Shift)[] s_units = [("GiB", 30), ("MiB", 20), ("KiB", 10)];

    /// <summary>Declares the setting with its range, both ends included. The default maximum only catches typing errors.</summary>
    public SizeSettingAttribute(string name, string text, long min, long max = 1L << 40)
        : base(name, text) => (Bounds, Takes) = ([Format(min), Format(max)], $"a size in bytes, KiB, MiB or GiB, from {Format(min)} to {Format(max)}");

    internal override string Format(object? value)
    {
        long bytes = Convert.ToInt64(value, CultureInfo.InvariantCulture);
        (string? unit, int shift) = s_units.FirstOrDefault(unit => bytes > 0 && bytes % (1L << unit.Shift) == 0);
        return $"{bytes >> shift} {unit}".TrimEnd();
    }

    private protected override IComparable? Read(string value)
    {
        (string? unit, int shift) = s_units.FirstOrDefault(unit => value.EndsWith(unit.Name, StringComparison.OrdinalIgnoreCase));
        return base.Read(value[..^(unit?.Length ?? 0)].Trim()) is long number && number <= long.MaxValue >> shift ? number << shift : null;
    }
}

/// <summary>Declares a setting that takes a duration.</summary>
public sealed class TimeSettingAttribute : SettingDeclarationAttribute
{
    /// <summary>Declares the setting with its range, both ends included.</summary>
    public TimeSettingAttribute(string name, string min, string max, string text)
        : base(name, text) => (Bounds, Takes) = ([min, max], $"a time as hh:mm:ss or d.hh:mm:ss, from {min} to {max}");

    // A colon is required, because a bare "5" would mean five days.
    private protected override IComparable? Read(string value) =>
        value.Contains(':', StringComparison.Ordinal) && TimeSpan.TryParse(value, CultureInfo.InvariantCulture, out TimeSpan time) ? time : null;
}
