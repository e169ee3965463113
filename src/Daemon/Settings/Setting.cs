using System.Reflection;

namespace Diststore.Settings;

/// <summary>A setting of a program: a property with its <see cref="SettingDeclarationAttribute"/>.</summary>
/// <typeparam name="T">The program's settings.</typeparam>
public sealed class Setting<T>
    where T : new()
{
    private readonly PropertyInfo _property;

    internal Setting(PropertyInfo property, SettingDeclarationAttribute declared) => (_property, Declared) = (property, declared);

    /// <summary>The declaration.</summary>
    public SettingDeclarationAttribute Declared { get; }

    /// <summary>The name below "Diststore:".</summary>
    public string Name => Declared.Name;

    /// <summary>The default, as a value or a description.</summary>
    public string Default => Declared.Default ?? Declared.Format(_property.GetValue(new T()));

    /// <summary>Parses and stores a value. Returns false if it is invalid.</summary>
    public bool TryTake(T settings, string value)
    {
        object? parsed = Declared.Parse(_property, value);
        if (parsed is not null)
        {
            _property.SetValue(settings, parsed);
        }

        return parsed is not null;
    }
}
