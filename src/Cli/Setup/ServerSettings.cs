using System.Globalization;
using System.Net;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Setup;

/// <summary>The settings of this machine's node or gateway, as far as the command line needs them.</summary>
/// <param name="Path">The settings file.</param>
/// <param name="IsGateway">True for the settings of a gateway.</param>
/// <param name="Text">The content of the file.</param>
internal sealed record ServerSettings(string Path, bool IsGateway, SettingsText Text)
{
    public const string Loopback = "127.0.0.1";

    // The defaults of the ports inside the cluster. A join file does not carry other values.
    public const int SiloPort = 11111;
    public const int VoterPort = 12111;
    public const int GatewayPort = 30000;

    public MachineRole Role
    {
        get
        {
            if (IsGateway)
            {
                return MachineRole.Gateway;
            }

            return Has("Masters:Eligible", "false") ? MachineRole.CacheOnly : MachineRole.Node;
        }
    }

    /// <summary>The name of the server's program, and of its service.</summary>
    public string Program => IsGateway ? "diststore-gateway" : "diststored";

    public string Name => Text["Node:Name"] ?? Dns.GetHostName();

    public string Address => Text["Node:Address"] ?? Loopback;

    /// <summary>The entries of <c>Cluster:Join</c>.</summary>
    public string[] Join =>
        Text["Cluster:Join"]?.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries) ?? [];

    /// <summary>The hosts of <c>Cluster:Join</c> other than this machine.</summary>
    public string[] OtherHosts => [.. Join.Select(static entry => entry.Split(':')[0]).Except([Address])];

    /// <summary>True if this is a node, and <c>Cluster:Join</c> has no other.</summary>
    public bool IsOnlyListedNode => !IsGateway && Join.SequenceEqual([Address]);

    public int HttpPort => PortOf("Http:Port", DefaultHttpPort(IsGateway));

    public int HttpsPort => PortOf("Https:Port", DefaultHttpsPort(IsGateway));

    public bool HasCertificate => Text["Https:CertificateFile"] is not null;

    /// <summary>True if clients on other machines need TLS.</summary>
    public bool RequiresTls => Text["Security:PlainClients"] is not null && !Has("Security:PlainClients", "Anywhere");

    /// <summary>The address at which the clients on this machine reach the server.</summary>
    public string ClientAddress
    {
        get
        {
            bool isWildcard = Address is "0.0.0.0" or "::";
            bool hasTokens = Text["Security:TokensFile"] is not null || Text["Security:Tokens"] is not null;
            bool mayLeaveLoopback =
                hasTokens || Has("Security:RequireTokens", "true") || Has("Security:AllowInsecure", "true");
            if (!mayLeaveLoopback && !IsLoopback(Address))
            {
                return Loopback;
            }

            return isWildcard || !AcceptsClientsAt(Address, withTls: HasCertificate) ? Loopback : Address;
        }
    }

    /// <summary>
    /// The URL of this machine's server. With a certificate it has TLS, also on loopback. Otherwise any user could
    /// listen on the port while the server is down, and would get the admin token.
    /// </summary>
    public string Url => UrlOf(ClientAddress, usesTls: HasCertificate);

    /// <summary>The URL of this machine's server and then, for a node, those of the listed nodes.</summary>
    public string[] Urls => IsGateway ? [Url] : [Url, .. OtherHosts.Select(UrlAt)];

    public static int DefaultHttpPort(bool isGateway) => isGateway ? 8080 : 8181;

    public static int DefaultHttpsPort(bool isGateway) => isGateway ? 8443 : 8444;

    public static bool IsLoopback(string address) => IPAddress.IsLoopback(IPAddress.Parse(address));

    public bool Has(string name, string value) => string.Equals(Text[name], value, StringComparison.OrdinalIgnoreCase);

    /// <summary>Returns whether a port with or without TLS may listen on an address of this machine.</summary>
    public bool AcceptsClientsAt(string address, bool withTls) => withTls || !RequiresTls || IsLoopback(address);

    public int PortOf(string name, int defaultPort = 0) =>
        int.TryParse(Text[name], CultureInfo.InvariantCulture, out int port) ? port : defaultPort;

    public ServerSettings With(string name, string value) => this with { Text = Text.With(name, value) };

    /// <summary>Throws unless a setting has the value that <c>init</c> and <c>join</c> would give it.</summary>
    /// <param name="name">The name of the setting.</param>
    /// <param name="value">The expected value.</param>
    /// <param name="isDefault">True if the setting may be left out.</param>
    public void Require(string name, string value, bool isDefault = false)
    {
        if (Text[name] != value && !(isDefault && Text[name] is null))
        {
            throw new UsageException(
                $"this command needs {name} to be {value}, but {Path} says otherwise. Nothing was changed. "
                    + "Change that setting, or go on managing the files by hand"
            );
        }
    }

    /// <summary>Returns the URL of a listed node, which has the same ports as this one.</summary>
    public string UrlAt(string host) => UrlOf(host, usesTls: HasCertificate || RequiresTls);

    private string UrlOf(string host, bool usesTls)
    {
        UriBuilder url = usesTls ? new UriBuilder("https", host, HttpsPort) : new UriBuilder("http", host, HttpPort);
        return url.ToString().TrimEnd('/');
    }
}
