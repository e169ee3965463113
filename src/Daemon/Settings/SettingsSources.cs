using Microsoft.Extensions.Configuration;

namespace Diststore.Settings;

/// <summary>Reads all sources of settings. Later ones override earlier ones.</summary>
public static class SettingsSources
{
    /// <summary>Returns the configuration.</summary>
    /// <exception cref="ConfigurationException">A file cannot be read, or a section is misspelt.</exception>
    public static IConfiguration Read(CommandLine line)
    {
        ArgumentNullException.ThrowIfNull(line);
        RefuseMisspeltEnvironment();
        return new ConfigurationBuilder()
            .AddInMemoryCollection(ConfigFile.ReadIn(AppContext.BaseDirectory))
            .AddInMemoryCollection(ConfigFile.ReadIn(Environment.CurrentDirectory))
            .AddInMemoryCollection(line.Given.GetValueOrDefault(CommandLine.ConfigArgument) is { } file ? ConfigFile.Read(file) : [])
            .AddEnvironmentVariables()
            .AddInMemoryCollection(line.Given)
            .Build();
    }

    // Otherwise a setting with a misspelt section, perhaps a secret, would silently be missing.
    private static void RefuseMisspeltEnvironment()
    {
        foreach (string name in Environment.GetEnvironmentVariables().Keys.Cast<string>())
        {
            int end = name.IndexOf("__", StringComparison.Ordinal);
            string section = end < 0 ? "" : name[..end];
            if (section.StartsWith("dis", StringComparison.OrdinalIgnoreCase) && section.EndsWith("tore", StringComparison.OrdinalIgnoreCase)
                && !section.Equals(CommandLine.Section, StringComparison.OrdinalIgnoreCase))
            {
                throw new ConfigurationException($"The environment variable {name} is misspelt. Settings begin with {CommandLine.Section}__.");
            }
        }
    }
}
