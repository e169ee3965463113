using System.Net;
using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;
using Microsoft.Extensions.Configuration;

namespace Diststore.Cli.Setup;

/// <summary>
/// The settings file of this machine's node or gateway, as the server's own code reads it. Unlike the server, this
/// skips unknown settings, and opens no file that they name. So it works for users who cannot read the secrets.
/// </summary>
internal sealed record ServerSettings : CommonSettings
{
    public const string Loopback = "127.0.0.1";

    private readonly IConfiguration _values;

    /// <exception cref="ConfigurationException">The text is not JSON, or a value has the wrong form.</exception>
    public ServerSettings(string path, bool isGateway, string text)
    {
        Path = path;
        IsGateway = isGateway;
        Text = text;
        if (isGateway)
        {
            UseGatewayPorts();
            Cluster.Join = [Loopback];
        }

        _values = ConfigFile.Parse(path, new MemoryStream(Encoding.UTF8.GetBytes(text)));
        Dictionary<string, object> sections = Sections;
        sections["Silo"] = Silo;
        sections["Data"] = Data;
        sections["Masters"] = Masters;
        SettingsBinder.BindKnown(_values, sections);
    }

    /// <summary>The settings file.</summary>
    public string Path { get; }

    public bool IsGateway { get; }

    /// <summary>The content of the file.</summary>
    public string Text { get; }

    public override NodeClusterOptions Cluster { get; } = new();

    public SiloPortOptions Silo { get; } = new();

    public DataOptions Data { get; } = new();

    public MastersOptions Masters { get; } = new();

    public MachineRole Role
    {
        get
        {
            if (IsGateway)
            {
                return MachineRole.Gateway;
            }

            return Masters.Eligible ? MachineRole.Node : MachineRole.CacheOnly;
        }
    }

    /// <summary>The name of the server's program, and of its service.</summary>
    public string Program => IsGateway ? "diststore-gateway" : "diststored";

    /// <summary>The entries of <c>Cluster:Join</c>.</summary>
    public string[] Join => [.. Cluster.Join];

    /// <summary>The nodes of <c>Cluster:Join</c> other than this server, with the ports at which it calls them.</summary>
    public IEnumerable<HostAndPort> OtherNodes =>
        Join.Select(entry => HostAndPort.TryParse(entry, IsGateway ? Silo.GatewayPort : Cluster.Port))
            .OfType<HostAndPort>()
            .Where(node => IsGateway || node.Host != Node.Address);

    public string[] OtherHosts => [.. OtherNodes.Select(static node => node.Host).Distinct()];

    /// <summary>True if this is a node, and <c>Cluster:Join</c> has no other.</summary>
    public bool IsOnlyListedNode => !IsGateway && Join.SequenceEqual([Node.Address]);

    /// <summary>True if clients on other machines need TLS.</summary>
    public bool RequiresTls => Security.PlainClients != PlainClients.Anywhere;

    /// <summary>The address at which the clients on this machine reach the Redis ports.</summary>
    public string RedisHost => HostOf(RedisAddress);

    /// <summary>
    /// The URL for clients on this machine. With a certificate it has TLS, also on loopback. Otherwise any user could
    /// listen on the port while the server is down, and would get the admin token.
    /// </summary>
    public string LocalUrl => UrlOf(HostOf(ClientAddress), usesTls: HasCertificate);

    /// <summary>The URL of this machine's server and then, for a node, those of the listed nodes.</summary>
    public string[] Urls => IsGateway ? [LocalUrl] : [LocalUrl, .. OtherHosts.Select(UrlAt)];

    /// <summary>Returns a setting as the file has it, or null if it is not set.</summary>
    public string? this[string name] => _values[$"Diststore:{name}"];

    public static bool IsLoopback(string address) => IPAddress.IsLoopback(IPAddress.Parse(address));

    public ServerSettings With(string name, string value) => new(Path, IsGateway, SettingsText.With(Text, name, value));

    /// <summary>Throws unless a setting has the value that <c>init</c> and <c>join</c> would give it.</summary>
    public void Require(string name, object? actual, object expected)
    {
        if (!expected.Equals(actual))
        {
            throw new UsageException(
                $"this command needs {name} to be {expected}, but {Path} says otherwise. Nothing was changed. "
                    + "Change that setting, or go on managing the files by hand"
            );
        }
    }

    /// <summary>Returns the URL of a listed node, which has the same ports as this one.</summary>
    public string UrlAt(string host) => UrlOf(host, usesTls: HasCertificate || RequiresTls);

    /// <summary>Leaves out the text, which can have secrets.</summary>
    public override string ToString() => Path;

    private static string HostOf(IPAddress listening) => IsWildcard(listening) ? Loopback : listening.ToString();

    private string UrlOf(string host, bool usesTls) =>
        usesTls ? $"https://{new HostAndPort(host, Https.Port)}" : $"http://{new HostAndPort(host, Http.Port)}";
}
