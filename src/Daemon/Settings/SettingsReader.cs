using System.Reflection;
using System.Text;
using Microsoft.Extensions.Configuration;

namespace Diststore.Settings;

/// <summary>Reads the settings of a program from its configuration.</summary>
/// <typeparam name="T">The program's settings.</typeparam>
public sealed class SettingsReader<T>
    where T : CommonSettings, new()
{
    private const string Section = CommandLine.Section;
    private const string TokensName = "Security:Tokens";

    /// <summary>Every setting that the program takes, by section.</summary>
    public IReadOnlyList<Setting<T>> All { get; } =
    [
        .. typeof(T).GetProperties()
            .SelectMany(static property => property.GetCustomAttributes<SettingDeclarationAttribute>(inherit: false)
                .Select(one => new Setting<T>(property, one)))
            .GroupBy(static setting => setting.Name.Split(':')[0])
            .SelectMany(static section => section),
    ];

    /// <summary>The names of <see cref="All"/>.</summary>
    public IReadOnlyCollection<string> Names => [.. All.Select(static setting => setting.Name)];

    /// <summary>Copies the configuration to <paramref name="settings"/>.</summary>
    /// <exception cref="ConfigurationException">A name is unknown, or a value is invalid.</exception>
    public void Apply(IConfiguration configuration, T settings)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        ArgumentNullException.ThrowIfNull(settings);
        foreach ((string name, string? value) in Flatten(configuration.GetSection(Section)))
        {
            Setting<T> setting = All.FirstOrDefault(known => known.Name.Equals(name, StringComparison.OrdinalIgnoreCase))
                ?? throw new ConfigurationException($"There is no setting {Section}:{name}. {Suggest(name)}");
            string? parsed = setting.Declared.FileOf is null ? value : ReadFile(configuration, setting, value, settings);
            if (parsed is null || !setting.TryTake(settings, parsed))
            {
                // The message must not contain a secret.
                bool isSecret = setting.Declared.FileOf is not null
                    || name.StartsWith("Security", StringComparison.OrdinalIgnoreCase);
                string given = isSecret || value is null ? "" : $", not '{value}'";
                throw new ConfigurationException($"{Section}:{setting.Name} takes {setting.Declared.Takes}{given}.");
            }
        }

        settings.OpenCertificate();
    }

    /// <summary>Returns the settings part of the help text.</summary>
    public string Help()
    {
        var text = new StringBuilder();
        text.AppendLine(
            $"{ExampleFile.Argument} prints a file for --{CommandLine.ConfigArgument} with every setting. "
            + $"{Printout.WhereArgument} prints the name and the URL.");
        text.AppendLine(
            $"Settings come from appsettings.json, the file of --{CommandLine.ConfigArgument} FILE (JSON with the same sections), "
            + $"the environment ({Section}__Http__Port=8181) and the command line (--{Section}:Http:Port=8181). Later ones override earlier ones:");
        foreach ((string option, string setting) in CommandLine.ShortForms(Names))
        {
            text.AppendLine($"  {option,-12} is short for --{Section}:{setting}");
        }

        foreach (Setting<T> setting in All)
        {
            text.AppendLine($"  --{Section}:{setting.Name,-30} {setting.Default,-14} {setting.Declared.Takes}");
        }

        return text.ToString().TrimEnd();
    }

    private static string? ReadFile(IConfiguration configuration, Setting<T> setting, string? path, T settings)
    {
        if (configuration[$"{Section}:{setting.Declared.FileOf}"] is not null)
        {
            throw new ConfigurationException($"{Section}:{setting.Declared.FileOf} and {Section}:{setting.Name} are both set. Remove one of them.");
        }

        if (path is null)
        {
            return null;
        }

        (string secret, string? warning) = SecretFile.Read($"{Section}:{setting.Name}", path);
        if (warning is not null)
        {
            settings.AddWarning(warning);
        }

        return secret;
    }

    private static IEnumerable<(string Name, string? Value)> Flatten(IConfigurationSection section)
    {
        foreach (IConfigurationSection child in section.GetChildren())
        {
            string name = child.Path[(Section.Length + 1)..];
            if (name.Equals(TokensName, StringComparison.OrdinalIgnoreCase) && child.GetChildren().Any())
            {
                IEnumerable<string?> tokens = child.GetChildren().Select(static token => token.Value);
                yield return (name, string.Join(',', child.Value is null ? tokens : tokens.Prepend(child.Value)));
                continue;
            }

            if (child.Value is not null)
            {
                yield return (name, child.Value);
            }

            foreach ((string, string?) inner in Flatten(child))
            {
                yield return inner;
            }
        }
    }

    private string Suggest(string name)
    {
        string last = name.Split(':')[^1];
        Setting<T>? near = All.FirstOrDefault(setting => setting.Name.EndsWith(last, StringComparison.OrdinalIgnoreCase));
        return near is null ? "--help lists all settings." : $"Did you mean {Section}:{near.Name}? --help lists all settings.";
    }
}
