using System.ComponentModel.DataAnnotations;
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
            Bind(name, value, sections);
        }

        foreach ((string section, object options) in sections)
        {
            List<ValidationResult> errors = [];
            if (!Validator.TryValidateObject(options, new(options), errors, validateAllProperties: true))
            {
                throw Invalid($"{section}:{errors[0].MemberNames.First()}", errors[0].ErrorMessage);
            }
        }
    }

    // Binds one setting at a time, so that an error has the setting's full name. The binder's own messages lack it, or
    // quote the value, which can be a secret.
    private static void Bind(string name, string? value, IReadOnlyDictionary<string, object> sections)
    {
        if (name.Split(':', 2) is not [var section, var key] || !sections.TryGetValue(section, out object? options))
        {
            throw Unknown(name);
        }

        // The binder would take any name as the index of a list, or set a member of a size. The name can be a secret.
        if (key.Split(':', 2) is [var list, var index] && !index.All(char.IsAsciiDigit))
        {
            bool isSecret = section.Equals("Security", StringComparison.OrdinalIgnoreCase);
            throw isSecret ? Invalid($"{section}:{list}", "It has no settings below it.") : Unknown(name);
        }

        try
        {
            IConfiguration setting = new ConfigurationBuilder().AddInMemoryCollection([new(key, value)]).Build();
            setting.Bind(options, static binder => binder.ErrorOnUnknownConfiguration = true);
        }
        catch (InvalidOperationException exception)
        {
            throw exception.InnerException switch
            {
                null => Unknown(name),
                ConfigurationException format => Invalid(name, format.Message),
                _ => Invalid(name, "See docs/settings.md."),
            };
        }
    }

    private static ConfigurationException Unknown(string name) =>
        new($"There is no setting Diststore:{name}. See docs/settings.md.");

    private static ConfigurationException Invalid(string name, string? reason) =>
        new($"Diststore:{name} is invalid. {reason}");
}
