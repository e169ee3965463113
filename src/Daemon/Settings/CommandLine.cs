namespace Diststore.Settings;

/// <summary>The parsed command line: program options (<c>--nodes 3</c>) and settings with their section.</summary>
public sealed class CommandLine
{
    /// <summary>The section of all settings except those for logging.</summary>
    public const string Section = "Diststore";

    /// <summary>The option that names a settings file.</summary>
    public const string ConfigArgument = "config";

    /// <summary>The known sections, for messages.</summary>
    internal const string Sections = $"{Section} and {LoggingSection}";

    private const string LoggingSection = "Logging";

    // Short forms of the settings that everybody uses.
    private static readonly Dictionary<string, string> s_short = new(StringComparer.OrdinalIgnoreCase)
    {
        ["name"] = "Node:Name",
        ["address"] = "Node:Address",
        ["join"] = "Cluster:Join",
        ["data"] = "Data:Path",
        ["http-port"] = "Http:Port",
        ["key-file"] = "Security:ClusterKeyFile",
    };

    // Secrets that can be read from files instead. Tokens in an array have a number after the name.
    private static readonly string[] s_secrets = [$"{Section}:Security:ClusterKey", $"{Section}:Security:Tokens"];

    private readonly Dictionary<string, string?> _given = new(StringComparer.OrdinalIgnoreCase);

    private CommandLine()
    {
    }

    /// <summary>The options and settings, by name without dashes.</summary>
    public IReadOnlyDictionary<string, string?> Given => _given;

    /// <summary>A warning about secrets on the command line, or <see langword="null"/>.</summary>
    public string? Warning
    {
        get
        {
            string[] names = [.. _given.Keys.Where(IsSecret)];
            return names.Length == 0
                ? null
                : $"{string.Join(" and ", names)} on the command line can be read by every user of this machine. "
                    + "Put secrets into files (see --help) or into the environment.";
        }
    }

    /// <summary>Joins <see cref="Warning"/> and those of the settings, or returns <see langword="null"/>.</summary>
    public string? WarningWith(CommonSettings settings)
    {
        ArgumentNullException.ThrowIfNull(settings);
        return string.Join(' ', settings.Warnings.Prepend(Warning).OfType<string>()) is { Length: > 0 } all ? all : null;
    }

    /// <summary>Returns the short forms for the help text: <c>--name</c> and the setting, for each that the program has.</summary>
    public static IEnumerable<(string Option, string Setting)> ShortForms(IReadOnlyCollection<string> known) =>
        s_short.Where(pair => known.Contains(pair.Value)).Select(static pair => ($"--{pair.Key}", pair.Value));

    /// <summary>Returns whether the arguments ask for help.</summary>
    public static bool AsksForHelp(IReadOnlyCollection<string> arguments) => arguments.Contains("--help") || arguments.Contains("-h");

    /// <summary>Returns whether the arguments ask for the version.</summary>
    public static bool AsksForVersion(IReadOnlyCollection<string> arguments) => arguments.Contains("--version");

    /// <summary>Parses the arguments.</summary>
    /// <param name="arguments">The arguments.</param>
    /// <param name="options">The program's options: <c>name WORD</c>, or <c>name</c> without a value.</param>
    /// <param name="known">The names of the settings, without their section.</param>
    /// <exception cref="ConfigurationException">An argument is unknown, or its value is missing.</exception>
    public static CommandLine Parse(IReadOnlyList<string> arguments, IReadOnlyList<string> options, IReadOnlyCollection<string> known)
    {
        ArgumentNullException.ThrowIfNull(arguments);
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(known);
        var line = new CommandLine();
        for (int i = 0; i < arguments.Count; i++)
        {
            string argument = arguments[i];
            string dashed = argument.Split('=', 2)[0];
            string name = dashed.StartsWith("--", StringComparison.Ordinal) ? dashed[2..] : "";
            if (s_short.TryGetValue(name, out string? full) && known.Contains(full))
            {
                name = $"{Section}:{full}";
            }

            string section = name.Split(':')[0];
            bool isSetting = name.Length > section.Length && IsSection(section);
            string? option = isSetting ? null : options.FirstOrDefault(option => Same(option.Split(' ')[0], name));
            if (!isSetting && option is null)
            {
                string rest = name[Math.Min(name.Length, section.Length + 1)..];
                string? meant = known.FirstOrDefault(setting => Same(setting, name) || Same(setting, rest));
                IEnumerable<string> all = [.. ShortForms(known).Select(static form => form.Option), .. options.Select(static option => $"--{option}")];
                throw new ConfigurationException(meant is null
                    ? $"Unknown argument '{dashed}'. Use {string.Join(", ", all.Append($"--{Section}:NAME=VALUE"))} or --help."
                    : $"Unknown argument '{dashed}'. Use --{Section}:{meant}.");
            }

            if (option?.Contains(' ', StringComparison.Ordinal) == false)
            {
                line._given[name] = dashed.Length == argument.Length
                    ? bool.TrueString
                    : throw new ConfigurationException($"The argument '{dashed}' takes no value.");
                continue;
            }

            if (dashed.Length == argument.Length && i + 1 == arguments.Count)
            {
                throw new ConfigurationException($"The argument '{dashed}' needs a value.");
            }

            line._given[name] = dashed.Length < argument.Length ? argument[(dashed.Length + 1)..] : arguments[++i];
        }

        return line;
    }

    /// <summary>Returns whether this is the name of a known section.</summary>
    internal static bool IsSection(string name) => Same(name, Section) || Same(name, LoggingSection);

    private static bool IsSecret(string name) =>
        s_secrets.Any(secret => Same(name, secret) || name.StartsWith(secret + ":", StringComparison.OrdinalIgnoreCase));

    private static bool Same(string left, string right) => left.Equals(right, StringComparison.OrdinalIgnoreCase);
}
