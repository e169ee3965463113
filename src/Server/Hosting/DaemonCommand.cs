using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using Diststore.Server.Settings;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Hosting;

#pragma warning disable CA1010 // Command implements IEnumerable only for collection initializers.

/// <summary>The command line of a node or a gateway, and the other sources of its settings.</summary>
public abstract class DaemonCommand : Command
{
    private const string SettingsHelp = """
        Settings come from appsettings.json, the file of --config, the environment
        (Diststore__Http__Port=8181) and additional arguments (--Diststore:Http:Port=8181).
        Later ones override earlier ones. docs/reference/settings.md lists all settings.
        The Debian package has that file in /usr/share/doc/diststore.
        """;

    private readonly Dictionary<string, Option<string>> _shortForms = []; // by the name of the setting
    private readonly Option<string> _configOption;

    /// <summary>Adds the options that both programs have.</summary>
    protected DaemonCommand(string name, string description)
        : base(name, $"{description}\n\n{SettingsHelp}")
    {
        // Arguments that match no option are settings, and not errors. System.CommandLine calls them "unmatched
        // tokens". Its error would also quote these arguments, which can contain secrets.
        TreatUnmatchedTokensAsErrors = false;
        Options.Add(new HelpOption("--help", "-h", "-?"));
        Options.Add(new VersionOption { Action = new VersionAction(name) });
        WhereOption = AddFlag("--where", "Print the name and the URL that the settings give this process, and exit.");
        _configOption = AddOption("--config", "FILE", "Read settings from a JSON file.");
        AddShortForm("--name", "NAME", "Node:Name");
        AddShortForm("--address", "ADDRESS", "Node:Address");
        AddShortForm("--join", "HOSTS", "Cluster:Join");
        AddShortForm("--http-port", "PORT", "Http:Port");
        AddShortForm("--key-file", "FILE", "Security:ClusterKeyFile");
    }

    /// <summary>The option that prints <see cref="CommonSettings.NameAndUrl"/>, for scripts.</summary>
    public Option<bool> WhereOption { get; }

    /// <summary>Parses the arguments. A value may begin with @ or -h, and is then no response file or option.</summary>
    public ParseResult ParseArguments(string[] arguments) =>
        Parse(arguments, new ParserConfiguration { ResponseFileTokenReplacer = null, EnablePosixBundling = false });

    /// <summary>Adds an option without a value.</summary>
    protected Option<bool> AddFlag(string name, string description)
    {
        var option = new Option<bool>(name) { Description = description, Arity = ArgumentArity.Zero };
        Options.Add(option);
        return option;
    }

    /// <summary>Adds an option with a value.</summary>
    protected Option<string> AddOption(string name, string valueName, string description)
    {
        var option = new Option<string>(name) { HelpName = valueName, Description = description };

        // Without this check, an option that lacks its value would take the next setting as the value. A later error
        // could then quote a secret.
        option.Validators.Add(result =>
        {
            if (result.Tokens.Any(static token => token.Value.StartsWith("--", StringComparison.Ordinal)))
            {
                result.AddError($"{name} needs a value.");
            }
        });
        Options.Add(option);
        return option;
    }

    /// <summary>Adds an option that stands for a setting.</summary>
    protected void AddShortForm(string name, string valueName, string setting) =>
        _shortForms[$"Diststore:{setting}"] = AddOption(name, valueName, $"Short for --Diststore:{setting}.");

    /// <summary>Checks the arguments, and returns the settings among them.</summary>
    /// <exception cref="ConfigurationException">An argument is unknown or invalid.</exception>
    protected IConfiguration ReadArguments(ParseResult parsed)
    {
        if (parsed.Errors.Count > 0)
        {
            throw new ConfigurationException(parsed.Errors[0].Message);
        }

        CheckSettingArguments(parsed.UnmatchedTokens);

        var settingsOfShortForms = _shortForms
            .Where(form => parsed.GetResult(form.Value) is not null)
            .ToDictionary(static form => form.Key, form => parsed.GetValue(form.Value));
        return new ConfigurationBuilder()
            .AddCommandLine([.. parsed.UnmatchedTokens])
            .AddInMemoryCollection(settingsOfShortForms)
            .Build();
    }

    /// <summary>Reads all sources of settings.</summary>
    /// <exception cref="ConfigurationException">An argument or a file is invalid, or a section is misspelt.</exception>
    protected IConfiguration ReadConfiguration(ParseResult parsed) =>
        SettingsSources.Read(ReadArguments(parsed), parsed.GetValue(_configOption));

    /// <summary>Returns the warnings for the start as one line, or <see langword="null"/>.</summary>
    protected string? WarningOf(ParseResult parsed, CommonSettings settings)
    {
        IConfiguration arguments = ReadArguments(parsed);
        string[] secrets = ["Diststore:Security:ClusterKey", "Diststore:Security:Tokens"];
        IEnumerable<string> exposed = secrets
            .Where(name => arguments.GetSection(name).Exists())
            .Select(static name =>
                $"{name} on the command line can be read by every user of this machine. "
                + "Put secrets into files or into the environment."
            );
        string[] ofDescriptors = settings.Descriptors?.Shortage is { } shortage ? [$"{shortage}."] : [];
        string warning = string.Join(' ', exposed.Concat(settings.Warnings).Concat(ofDescriptors));
        return warning.Length > 0 ? warning : null;
    }

    // Each setting must be "--Section:Name=value" or "--Section:Name value". AddCommandLine would ignore other forms.
    private static void CheckSettingArguments(IEnumerable<string> arguments)
    {
        var remaining = new Queue<string>(arguments);
        while (remaining.TryDequeue(out string? argument))
        {
            if (!argument.StartsWith("--", StringComparison.Ordinal))
            {
                throw new ConfigurationException("An argument is neither an option nor its value. See --help.");
            }

            // The errors quote only the name, because the value can be a secret.
            string name = argument.Split('=', ' ')[0];
            string[] segments = name["--".Length..].Split(':');
            if (segments.Length < 2 || !SettingsSources.IsKnownSection(segments[0]))
            {
                string advice = segments.Length < 2 ? "See --help." : "The names of settings begin with --Diststore:.";
                throw new ConfigurationException($"Unknown argument '{name}'. {advice}");
            }

            bool hasValue;
            if (argument == name)
            {
                hasValue = remaining.TryDequeue(out _); // the value is the next argument
            }
            else
            {
                hasValue = argument[name.Length] == '='; // false for one quoted argument "--Section:Name value"
            }

            if (!hasValue)
            {
                throw new ConfigurationException($"{name} needs a value.");
            }
        }
    }

    private sealed class VersionAction(string program) : SynchronousCommandLineAction
    {
        public override int Invoke(ParseResult parseResult)
        {
            parseResult.InvocationConfiguration.Output.WriteLine($"{program} {ProductVersion.Text}");
            return 0;
        }
    }
}
