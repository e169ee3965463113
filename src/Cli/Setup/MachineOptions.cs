using System.CommandLine;
using System.Text.Json.Nodes;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Setup;

/// <summary>The options of <c>init</c> and <c>join</c> that describe this machine, and their settings.</summary>
internal sealed class MachineOptions
{
    private readonly Option<string?> _address = new("--address")
    {
        Description =
            "This machine's IPv4 address. Default: the listed one, or else the one from which it reaches the cluster. "
            + "For a gateway: 127.0.0.1.",
        HelpName = "ADDRESS",
    };

    private readonly Option<string?> _name = new("--name")
    {
        Description = "The name of this node or gateway. Default: the host name.",
        HelpName = "NAME",
    };

    private readonly Option<ushort?> _httpPort = new("--http-port")
    {
        Description = "The port for HTTP. Give all nodes the same one. Default: 8181, for a gateway 8080.",
        HelpName = "PORT",
    };

    private readonly Option<ushort?> _httpsPort = new("--https-port")
    {
        Description = "The port for HTTPS. Give all nodes the same one. Default: 8444, for a gateway 8443.",
        HelpName = "PORT",
    };

    private readonly Option<ushort?> _healthPort = new("--health-port")
    {
        Description = "A port without TLS for the health checks of a load balancer. Default: none.",
        HelpName = "PORT",
    };

    private readonly Option<bool> _noTls = new("--no-tls")
    {
        Description =
            "Let clients on other machines send tokens and data in clear text. "
            + "With init, this holds for the whole cluster; with join, for a gateway.",
    };

    private readonly Option<ushort?> _redisPort = new("--redis-port")
    {
        Description = "The port for Redis clients, or 0 for none. Default: that of the join file, or 6379.",
        HelpName = "PORT",
    };

    private readonly Option<ushort?> _redisLocalCachePort = new("--redis-local-cache-port")
    {
        Description = "The Redis port that reads from the local cache, or 0. Default: that of the join file, or 6380.",
        HelpName = "PORT",
    };

    public Symbol[] All =>
        [_address, _name, _httpPort, _httpsPort, _healthPort, _redisPort, _redisLocalCachePort, _noTls];

    /// <summary>True if an option is given that a join file cannot carry.</summary>
    public bool NamesMachine(ParseResult parsed) =>
        parsed.GetValue(_address) is not null
        || parsed.GetValue(_name) is not null
        || parsed.GetValue(_httpPort) is not null
        || parsed.GetValue(_httpsPort) is not null
        || parsed.GetValue(_healthPort) is not null;

    public bool UsesTls(ParseResult parsed) => !parsed.GetValue(_noTls);

    /// <summary>Returns the file with the Redis ports of the command line.</summary>
    public JoinFile WithRedisPorts(ParseResult parsed, JoinFile file) =>
        file with
        {
            RedisPort = parsed.GetValue(_redisPort) ?? file.RedisPort,
            RedisLocalCachePort = parsed.GetValue(_redisLocalCachePort) ?? file.RedisLocalCachePort,
        };

    /// <summary>Returns the address at which this machine's node listens.</summary>
    public string NodeAddress(ParseResult parsed, string[] listed) =>
        GivenAddress(parsed) ?? LocalNetwork.FindOwnAddress(listed);

    /// <summary>Returns the settings of a machine that has none yet.</summary>
    public ServerSettings NewSettings(ParseResult parsed, JoinFile file, SettingsFolder folder)
    {
        file = WithRedisPorts(parsed, file);
        bool isGateway = file.Role == MachineRole.Gateway;
        string address = isGateway ? GivenAddress(parsed) ?? ServerSettings.Loopback : NodeAddress(parsed, file.Join);
        bool requiresTls = file.RequiresTls && UsesTls(parsed);
        if (requiresTls != file.RequiresTls && !isGateway)
        {
            // The commands call the other nodes in the way that this machine's settings describe.
            throw new UsageException(
                "the nodes of this cluster use TLS, so --no-tls is only for its gateways. Nothing was changed"
            );
        }

        var defaults = new ServerSettings(folder.SettingsPath(isGateway), isGateway, "{}");
        var https = new JsonObject { ["Port"] = parsed.GetValue(_httpsPort) ?? defaults.Https.Port };
        bool needsCertificate = file.Role switch
        {
            MachineRole.Node => requiresTls || file.Authority is not null,
            MachineRole.Gateway => requiresTls && !ServerSettings.IsLoopback(address),
            _ => false,
        };
        if (needsCertificate || folder.HasOperatorsCertificate)
        {
            https["CertificateFile"] = folder.CertificatePath;
            https["KeyFile"] = folder.CertificatePath;
        }

        var sections = new JsonObject
        {
            ["Node"] = new JsonObject
            {
                // The name is written down, because a node must keep it if the machine is renamed.
                ["Name"] = parsed.GetValue(_name) ?? defaults.Node.Name,
                ["Address"] = address,
                ["ListenOnLoopback"] = !ServerSettings.IsLoopback(address),
            },
            ["Cluster"] = new JsonObject { ["Join"] = string.Join(',', file.Join) },
            ["Http"] = new JsonObject { ["Port"] = parsed.GetValue(_httpPort) ?? defaults.Http.Port },
            ["Https"] = https,
            ["Redis"] = new JsonObject { ["Port"] = file.RedisPort, ["LocalCachePort"] = file.RedisLocalCachePort },
            ["Security"] = new JsonObject
            {
                ["ClusterKeyFile"] = folder.KeyPath,
                ["RequireTokens"] = true,
                ["PlainClients"] = requiresTls ? "Loopback" : "Anywhere",
            },
        };
        if (parsed.GetValue(_healthPort) is { } healthPort)
        {
            sections["Http"]!["HealthPort"] = healthPort;
        }

        if (file.AdminToken is not null)
        {
            sections["Security"]!["TokensFile"] = folder.TokensPath;
        }

        if (!isGateway)
        {
            sections["Data"] = new JsonObject { ["Path"] = folder.DataPath };
            sections["Masters"] = new JsonObject { ["Eligible"] = file.Role == MachineRole.Node };
        }

        string json = new JsonObject { ["Diststore"] = sections }.ToJsonString(new() { WriteIndented = true });
        return new ServerSettings(defaults.Path, isGateway, $"{json}\n");
    }

    /// <summary>Throws if an option contradicts the existing settings. Otherwise it would do nothing.</summary>
    public void RequireUnchanged(ParseResult parsed, ServerSettings settings)
    {
        (Option Option, string Setting)[] settingOfOption =
        [
            (_address, "Node:Address"),
            (_name, "Node:Name"),
            (_httpPort, "Http:Port"),
            (_httpsPort, "Https:Port"),
            (_healthPort, "Http:HealthPort"),
            (_redisPort, "Redis:Port"),
            (_redisLocalCachePort, "Redis:LocalCachePort"),
        ];
        foreach ((Option option, string setting) in settingOfOption)
        {
            if (parsed.GetResult(option)?.Tokens is [var given] && given.Value != settings[setting])
            {
                throw ChangesNothing(option, setting, settings);
            }
        }

        if (!UsesTls(parsed) && settings.RequiresTls)
        {
            throw ChangesNothing(_noTls, "Security:PlainClients", settings);
        }
    }

    private static UsageException ChangesNothing(Option option, string setting, ServerSettings settings) =>
        new(
            $"this machine is set up already, so {option.Name} changes nothing. "
                + $"Edit {setting} in {settings.Path}, and restart {settings.Program}"
        );

    private string? GivenAddress(ParseResult parsed)
    {
        string? address = parsed.GetValue(_address);
        if (address is not null && !(JoinFile.IsAddress(address) && LocalNetwork.IsOwnAddress(address)))
        {
            throw new UsageException("--address takes an IPv4 address of this machine");
        }

        return address;
    }
}
