using System.ComponentModel.DataAnnotations;
using System.Globalization;
using System.Reflection;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Settings;

/// <summary>
/// Binds the configuration to the options of each section, and validates their annotations. .NET's binder is not used,
/// because its errors can quote a secret, it appends to the default of a list, and it slows the start of each command.
/// </summary>
public static class SettingsBinder
{
    /// <summary>Sets and validates the options.</summary>
    /// <exception cref="ConfigurationException">A setting is unknown or invalid.</exception>
    public static void Bind(IConfiguration configuration, IReadOnlyDictionary<string, object> sections)
    {
        if (BindKnown(configuration, sections) is [var unknown, ..])
        {
            throw new ConfigurationException($"There is no setting {unknown}. See docs/reference/settings.md.");
        }

        foreach ((string section, object options) in sections)
        {
            List<ValidationResult> errors = [];
            if (!Validator.TryValidateObject(options, new(options), errors, validateAllProperties: true))
            {
                throw Invalid($"Diststore:{section}:{errors[0].MemberNames.First()}", errors[0].ErrorMessage);
            }
        }
    }

    /// <summary>Sets the options without checking their ranges. Returns the names of the unknown settings.</summary>
    /// <exception cref="ConfigurationException">A value does not have the form of its setting.</exception>
    public static List<string> BindKnown(IConfiguration configuration, IReadOnlyDictionary<string, object> sections)
    {
        const BindingFlags AnyCase = BindingFlags.Public | BindingFlags.Instance | BindingFlags.IgnoreCase;
        List<string> unknown = [];
        foreach (IConfigurationSection section in configuration.GetSection("Diststore").GetChildren())
        {
            if (section.Value is not null)
            {
                unknown.Add(section.Path);
            }

            object? options = sections.GetValueOrDefault(section.Key);
            foreach (IConfigurationSection setting in section.GetChildren().Where(ConfigurationExtensions.Exists))
            {
                if (options?.GetType().GetProperty(setting.Key, AnyCase) is { } property)
                {
                    property.SetValue(options, ValueOf(setting, property));
                }
                else
                {
                    unknown.Add(setting.Path);
                }
            }
        }

        return unknown;
    }

    private static object ValueOf(IConfigurationSection setting, PropertyInfo property)
    {
        try
        {
            IConfigurationSection[] items = [.. setting.GetChildren()];
            if (items.Length == 0)
            {
                return Parse(setting.Value!, property);
            }

            // The errors leave out the names of the items, because such a name may be a misplaced secret.
            bool areItems = items.All(static item => item.Value is not null && item.Key.All(char.IsAsciiDigit));
            ConfigurationException.ThrowIf(
                !areItems || property.PropertyType != typeof(CommaList),
                "It has no settings below it."
            );
            ConfigurationException.ThrowIf(setting.Value is not null, "It is given both as a text and as items.");
            CommaList list = [.. items.Select(static item => item.Value!)];
            return list;
        }
        catch (ConfigurationException exception)
        {
            throw Invalid(setting.Path, exception.Message);
        }
        catch (Exception exception) when (exception is FormatException or OverflowException or ArgumentException)
        {
            throw Invalid(setting.Path, DescribeValidValues(property));
        }
    }

    private static object Parse(string text, PropertyInfo property)
    {
        // Any text is a valid key, and all nodes may have the same one with quotes. ClusterSettings.Normalize checks
        // new prefixes, because a check here would also refuse those that a cluster has stored.
        Type type = property.PropertyType;
        bool takesAnyText = property.Name is nameof(SecurityOptions.ClusterKey) or nameof(HistoryOptions.Prefixes);
        if (!takesAnyText && EnvFileRemains.Find(text, isVerbatim: type == typeof(string)) is { } problem)
        {
            throw new ConfigurationException(problem);
        }

        return type.Name switch
        {
            nameof(CommaList) => CommaList.Parse(text),
            nameof(ByteSize) => ByteSize.Parse(text),
            nameof(Duration) => Duration.Parse(text),
            _ when type.IsEnum => Enum.Parse(type, text, ignoreCase: true),
            _ => Convert.ChangeType(text, type, CultureInfo.InvariantCulture),
        };
    }

    // Sizes and times have their own messages.
    private static string DescribeValidValues(PropertyInfo property)
    {
        if (property.GetCustomAttribute<RangeAttribute>() is { } range)
        {
            return $"It takes a whole number from {range.Minimum} to {range.Maximum}.";
        }

        return property.PropertyType == typeof(bool) ? "It takes true or false." : "See docs/reference/settings.md.";
    }

    private static ConfigurationException Invalid(string path, string? reason) => new($"{path} is invalid. {reason}");
}
