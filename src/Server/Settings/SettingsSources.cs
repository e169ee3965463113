using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Settings;

/// <summary>Reads all sources of settings. Later sources override earlier sources.</summary>
internal static class SettingsSources
{
    /// <summary>Returns the configuration. <paramref name="path"/> is the value of <c>--config</c>.</summary>
    /// <exception cref="ConfigurationException">A file cannot be read, or a section is misspelt.</exception>
    public static IConfiguration Read(IConfiguration arguments, string? path)
    {
        RefuseMisspeltEnvironment();
        var builder = new ConfigurationBuilder();
        foreach (string folder in new[] { AppContext.BaseDirectory, Environment.CurrentDirectory })
        {
            // Unknown sections are allowed here, because other programs can share this file.
            string appSettings = Path.Combine(folder, "appsettings.json");
            if (File.Exists(appSettings))
            {
                builder.AddInMemoryCollection(ValuesOf(ConfigFile.Read(source: "This program", appSettings)));
            }
        }

        if (path is not null)
        {
            IConfiguration file = ConfigFile.Read(source: "--config", path);
            IConfigurationSection? unknown = file.GetChildren()
                .FirstOrDefault(static section => !IsKnownSection(section.Key));
            if (unknown is not null)
            {
                throw new ConfigurationException(
                    $"{path} has the unknown section '{unknown.Key}'. Only Diststore and Logging are allowed."
                );
            }

            builder.AddInMemoryCollection(ValuesOf(file));
        }

        return builder.AddEnvironmentVariables().AddInMemoryCollection(ValuesOf(arguments)).Build();
    }

    public static bool IsKnownSection(string name) => name.ToUpperInvariant() is "DISTSTORE" or "LOGGING";

    // Returns all settings of a source, to copy them. AddConfiguration is not used, because it would skip empty values.
    // An empty Security:Tokens would then leave the API open, instead of causing an error.
    private static IEnumerable<KeyValuePair<string, string?>> ValuesOf(IConfiguration source) =>
        source.AsEnumerable().Where(static setting => setting.Value is not null);

    // Refuses variables such as Distore__Http__Port, whose first part only resembles "Diststore". Otherwise such a
    // setting, perhaps a secret, would silently be missing.
    private static void RefuseMisspeltEnvironment()
    {
        foreach (string name in Environment.GetEnvironmentVariables().Keys)
        {
            string section = name.Split("__")[0];
            bool resemblesDiststore =
                section.StartsWith("dis", StringComparison.OrdinalIgnoreCase)
                && section.EndsWith("tore", StringComparison.OrdinalIgnoreCase);
            bool hasSection = section != name;
            if (hasSection && resemblesDiststore && !IsKnownSection(section))
            {
                throw new ConfigurationException(
                    $"The environment variable {name} is misspelt. Settings begin with Diststore__."
                );
            }
        }
    }
}
