using System.ComponentModel.DataAnnotations;
using System.Reflection;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Settings;

/// <summary>Binds the configuration to the options of each section, and validates their annotations.</summary>
internal static class SettingsBinder
{
    /// <exception cref="ConfigurationException">A setting is unknown or invalid.</exception>
    public static void Bind(IConfiguration configuration, IReadOnlyDictionary<string, object> sections)
    {
        var settings = configuration
            .GetSection("Diststore")
            .AsEnumerable(makePathsRelative: true)
            .Where(static setting => setting.Value is not null)
            .OrderBy(static setting => setting.Key, StringComparer.OrdinalIgnoreCase);
        foreach ((string name, string? value) in settings)
        {
            BindSetting(name, value, sections);
        }

        foreach ((string section, object options) in sections)
        {
            List<ValidationResult> errors = [];
            if (
                !Validator.TryValidateObject(
                    options,
                    new ValidationContext(options),
                    errors,
                    validateAllProperties: true
                )
            )
            {
                throw Invalid($"{section}:{errors[0].MemberNames.First()}", errors[0].ErrorMessage);
            }
        }
    }

    // Binds one setting at a time, so that an error has the setting's full name. The messages of .NET's binder lack
    // that name, or quote the value, which can be a secret.
    private static void BindSetting(string name, string? value, IReadOnlyDictionary<string, object> sections)
    {
        // A name is "section:property", or "section:property:index" for an item of a list.
        string[] segments = name.Split(':', 3);
        string section = segments[0];
        if (segments.Length < 2 || !sections.TryGetValue(section, out object? options))
        {
            throw Unknown(name);
        }

        // A third segment must be the index of a list. .NET's binder would accept any text as an index, and would also
        // set a member such as ByteSize.Bytes.
        string property = segments[1];
        if (segments.Length == 3 && !segments[2].All(char.IsAsciiDigit))
        {
            // Below Security, the third segment may be a misplaced secret. So the error leaves that segment out.
            if (section.Equals("Security", StringComparison.OrdinalIgnoreCase))
            {
                throw Invalid($"{section}:{property}", "It has no settings below it.");
            }

            throw Unknown(name);
        }

        string nameInSection = name[(section.Length + 1)..];
        try
        {
            IConfiguration setting = new ConfigurationBuilder()
                .AddInMemoryCollection([new(nameInSection, value)])
                .Build();
            setting.Bind(options, static binder => binder.ErrorOnUnknownConfiguration = true);
        }
        catch (InvalidOperationException exception)
        {
            // The binder reports an unknown property without an inner exception. If a converter has failed, the
            // converter's error is the inner exception.
            throw exception.InnerException switch
            {
                null => Unknown(name),
                ConfigurationException ofConverter => Invalid(name, ofConverter.Message),
                _ => Invalid(name, DescribeValidValues(options, property)),
            };
        }
    }

    // Describes the values of a property whose type .NET's binder converts itself. Sizes and times have converters with
    // their own messages.
    private static string DescribeValidValues(object options, string propertyName)
    {
        PropertyInfo[] properties = options.GetType().GetProperties();
        PropertyInfo? property = Array.Find(properties, candidate =>
            candidate.Name.Equals(propertyName, StringComparison.OrdinalIgnoreCase)
        );
        if (property?.PropertyType == typeof(bool))
        {
            return "It takes true or false.";
        }

        if (property?.PropertyType == typeof(int) && property.GetCustomAttribute<RangeAttribute>() is { } range)
        {
            return $"It takes a whole number from {range.Minimum} to {range.Maximum}.";
        }

        return "See docs/reference/settings.md.";
    }

    private static ConfigurationException Unknown(string name) =>
        new($"There is no setting Diststore:{name}. See docs/reference/settings.md.");

    private static ConfigurationException Invalid(string name, string? reason) =>
        new($"Diststore:{name} is invalid. {reason}");
}
