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
        List<IConfiguration> sources = [];
        foreach (string folder in new[] { AppContext.BaseDirectory, Environment.CurrentDirectory })
        {
            // Unknown sections are allowed here, because other programs can share this file.
            string appSettings = Path.Combine(folder, "appsettings.json");
            if (File.Exists(appSettings))
            {
                sources.Add(ConfigFile.Read(source: "This program", appSettings));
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

            sources.Add(file);
        }

        return Merge([.. sources, new ConfigurationBuilder().AddEnvironmentVariables().Build(), arguments]);
    }

    public static bool IsKnownSection(string name) => name.ToUpperInvariant() is "DISTSTORE" or "LOGGING";

    // Takes each setting whole from the last source that has it. AddConfiguration would merge the items of lists, so
    // that a replaced token would stay valid. It would also skip an empty Security:Tokens, and leave the API open.
    private static IConfiguration Merge(IEnumerable<IConfiguration> sources)
    {
        var values = sources
            .Reverse()
            .SelectMany(static source =>
                source
                    .AsEnumerable()
                    .Where(static setting => setting.Value is not null)
                    .GroupBy(static setting => WithoutIndex(setting.Key), StringComparer.OrdinalIgnoreCase)
            )
            .DistinctBy(static setting => setting.Key, StringComparer.OrdinalIgnoreCase)
            .SelectMany(static setting => setting);
        return new ConfigurationBuilder().AddInMemoryCollection(values).Build();
    }

    private static string? WithoutIndex(string path) =>
        ConfigurationPath.GetSectionKey(path).All(char.IsAsciiDigit) ? ConfigurationPath.GetParentPath(path) : path;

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
