using System.CommandLine;
using Diststore.Cli.Setup;
using Diststore.Client;
using Diststore.Server.Settings.Values;

namespace Diststore.Cli.Invocation;

internal enum OutputKind
{
    /// <summary>Aligned columns with headings, for people.</summary>
    Table = 0,

    /// <summary>JSON objects, for programs.</summary>
    Json = 1,

    /// <summary>Tab-separated values without headings, for shells.</summary>
    Plain = 2,
}

/// <summary>
/// The options of every command. All are declared as strings and parsed here, because System.CommandLine options of
/// other types slow down the start of the program.
/// </summary>
internal sealed class SharedOptions(Terminal terminal)
{
    private const string DefaultUrl = "http://127.0.0.1:8181";
    private const double DefaultTimeoutSeconds = 30;

    // Each attempt gets the call's timeout divided by this number. So a call has time for further addresses if an
    // address does not respond.
    private const int AttemptsPerTimeout = 3;

    // An attempt gets at least this time, because a healthy node may wait a second for other nodes before it responds.
    private static readonly TimeSpan MinAttemptTimeout = TimeSpan.FromSeconds(2);

    private readonly Option<string[]> _urls = new("--url")
    {
        Description =
            "Address of a node or gateway. Repeat it or use commas for several. "
            + $"Default: DISTSTORE_URL, or this machine's cluster, or {DefaultUrl}.",
        HelpName = "URL",
    };

    private readonly Option<string?> _tokenFile = new("--token-file")
    {
        Description =
            "File with the bearer token in its first line. "
            + "Default: DISTSTORE_TOKEN_FILE, or this machine's admin token if no URL is given.",
        HelpName = "FILE",
    };

    private readonly Option<string?> _directory = new("--directory")
    {
        Description =
            "Folder with this machine's settings and secrets. "
            + $"Default: DISTSTORE_DIRECTORY or {SettingsFolder.PackagedPath}.",
        HelpName = "FOLDER",
    };

    private readonly Option<string?> _caFile = new("--ca-file")
    {
        Description =
            "PEM file with the CAs of https addresses. "
            + "Default: DISTSTORE_CA_FILE, or ca.pem for this machine's cluster, or the CAs of the system.",
        HelpName = "FILE",
    };

    private readonly Option<string?> _certificateFile = new("--cert-file")
    {
        Description =
            "PEM file with a client certificate and its key, for servers that require one. "
            + "Default: DISTSTORE_CERT_FILE, or secrets/client.pem for this machine's cluster.",
        HelpName = "FILE",
    };

    private readonly Option<string?> _output = new("--output", "-o")
    {
        Description = "Output format. Default: table in a terminal, otherwise plain.",
        HelpName = "table|json|plain",
    };

    private readonly Option<string?> _timeout = new("--timeout")
    {
        Description =
            "Time limit for a call including retries, up to 5m: seconds, or a number with s or m. "
            + $"Default: {DefaultTimeoutSeconds}s; init and join wait 2m for their server.",
        HelpName = "TIME",
    };

    private ServerSettings? _settings;

    /// <summary>The input and output. It also decides the defaults of the options.</summary>
    public Terminal Terminal => terminal;

    public void AddTo(Command root)
    {
        _output.AcceptOnlyFromAmong("table", "json", "plain");
        Option[] options = [_urls, _tokenFile, _directory, _caFile, _certificateFile, _output, _timeout];
        foreach (Option option in options)
        {
            option.Recursive = true;
            root.Options.Add(option);
        }
    }

    public OutputKind OutputOf(ParseResult parsed) =>
        parsed.GetValue(_output) switch
        {
            "table" => OutputKind.Table,
            "json" => OutputKind.Json,
            "plain" => OutputKind.Plain,
            _ => terminal.IsOutputTerminal ? OutputKind.Table : OutputKind.Plain,
        };

    /// <summary>Returns the folder with this machine's settings.</summary>
    public SettingsFolder FolderOf(ParseResult parsed)
    {
        string? path = parsed.GetValue(_directory) ?? terminal.GetVariable("DISTSTORE_DIRECTORY");
        if (path is not null && EnvFileRemains.Find(path) is { } problem)
        {
            throw new UsageException($"--directory or DISTSTORE_DIRECTORY is invalid. {problem}");
        }

        return new SettingsFolder(path);
    }

    /// <summary>Returns the value of <c>--timeout</c>, or else the command's default.</summary>
    public TimeSpan TimeoutOf(ParseResult parsed, double defaultSeconds) =>
        parsed.GetValue(_timeout) is { } given ? Durations.Parse(given) : TimeSpan.FromSeconds(defaultSeconds);

    /// <summary>Creates the client.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="defaultTimeoutSeconds">
    /// The command's own default for <c>--timeout</c>, or null for <see cref="DefaultTimeoutSeconds"/>. A value also
    /// turns off the <see cref="RetryNotice"/>, because the commands with their own default, such as <c>check</c>,
    /// report failures themselves.
    /// </param>
    /// <exception cref="UsageException">
    /// An address, the file with the bearer token or a certificate is invalid.
    /// </exception>
    public DiststoreClient CreateClient(ParseResult parsed, double? defaultTimeoutSeconds = null)
    {
        try
        {
            return new DiststoreClient(ClientOptionsOf(parsed, defaultTimeoutSeconds));
        }
        catch (Exception e) when (e is ArgumentException or FormatException or OverflowException)
        {
            throw new UsageException(Failures.MessageOf(e));
        }
    }

    /// <summary>Returns the options that <see cref="CreateClient"/> uses.</summary>
    public DiststoreClientOptions ClientOptionsOf(ParseResult parsed, double? defaultTimeoutSeconds = null)
    {
        (string[] addresses, bool areFromSettings) = AddressesOf(parsed);
        string? tokenFile = parsed.GetValue(_tokenFile) ?? terminal.GetVariable("DISTSTORE_TOKEN_FILE");

        // The admin token goes only to the addresses of the settings. Otherwise --url could send it to a stranger.
        string adminToken = FolderOf(parsed).AdminTokenPath;
        if (tokenFile is null && areFromSettings && File.Exists(adminToken))
        {
            tokenFile = adminToken;
        }

        var options = new DiststoreClientOptions
        {
            Token = ReadSecret(tokenFile),
            AddressOrder = areFromSettings ? AddressOrder.AsListed : AddressOrder.Random,
            OnRetry = defaultTimeoutSeconds is null ? new RetryNotice(terminal, addresses).OnRetry : null,
            Timeout = TimeoutOf(parsed, defaultTimeoutSeconds ?? DefaultTimeoutSeconds),
        };
        TimeSpan timePerAttempt = options.Timeout / AttemptsPerTimeout;
        options.AttemptTimeout = timePerAttempt > MinAttemptTimeout ? timePerAttempt : MinAttemptTimeout;
        options.AddAddresses(addresses);
        SetTlsFiles(parsed, options, options.Addresses.Select(static address => address.IdnHost));
        return options;
    }

    /// <summary>Returns the timeouts and the files for TLS of a connection to a Redis port.</summary>
    public DiststoreClientOptions RedisOptionsOf(ParseResult parsed, string host)
    {
        DiststoreClientOptions options = ClientOptionsOf(parsed);
        SetTlsFiles(parsed, options, [host]);
        return options;
    }

    /// <summary>Returns the addresses from the command line, the environment or this machine's settings.</summary>
    public (string[] Addresses, bool AreFromSettings) AddressesOf(ParseResult parsed)
    {
        string[] urls = parsed.GetValue(_urls) ?? [];
        if (urls.Length == 0 && terminal.GetVariable("DISTSTORE_URL") is { } variable)
        {
            urls = [variable];
        }

        if (urls.Length > 0)
        {
            return ([.. urls.SelectMany(SplitAtCommas).Select(WithScheme)], false);
        }

        return SettingsOf(parsed) is { } settings ? (settings.Urls, true) : ([DefaultUrl], false);
    }

    /// <summary>Returns the settings in a folder, or null if this user sees none.</summary>
    public static ServerSettings? ReadSettings(SettingsFolder folder)
    {
        try
        {
            return folder.ReadSettings();
        }
        catch (UnauthorizedAccessException)
        {
            // The operator has closed the settings to this user, who can still use a node on this machine.
            return null;
        }
    }

    // Reads the file only once. For a second call of each setter, reflection would compile code, which slows the start.
    private ServerSettings? SettingsOf(ParseResult parsed) => _settings ??= ReadSettings(FolderOf(parsed));

    // The files of this machine are only for the hosts of its settings. Other hosts may have a public CA.
    private void SetTlsFiles(ParseResult parsed, DiststoreClientOptions options, IEnumerable<string> hosts)
    {
        options.CaFile = parsed.GetValue(_caFile) ?? terminal.GetVariable("DISTSTORE_CA_FILE");
        options.CertificateFile = parsed.GetValue(_certificateFile) ?? terminal.GetVariable("DISTSTORE_CERT_FILE");
        SettingsFolder folder = FolderOf(parsed);
        if (!File.Exists(folder.CaPath) || SettingsOf(parsed) is not { } settings)
        {
            return;
        }

        string[] known = [settings.Node.Address, ServerSettings.Loopback, "localhost", .. settings.OtherHosts];
        if (hosts.All(host => known.Contains(host, StringComparer.OrdinalIgnoreCase)))
        {
            options.CaFile ??= folder.CaPath;
            options.CertificateFile ??= SettingsFolder.IfExists(folder.ClientCertificatePath);
        }
    }

    private static string[] SplitAtCommas(string urls) =>
        urls.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);

    private static string WithScheme(string url) => url.Contains("://") ? url : $"http://{url}";

    /// <summary>Returns the access token or password in the first line of a file, or null without a file.</summary>
    public static string? ReadSecret(string? file)
    {
        if (file is null)
        {
            return null;
        }

        string token = SettingsFolder.ReadText(file).Split('\n', '\r')[0].Trim();
        return token is "" ? throw new UsageException($"the first line of {file} is empty") : token;
    }
}
