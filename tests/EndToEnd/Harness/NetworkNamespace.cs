using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Win32.SafeHandles;
using static Diststore.Tests.Common.Programs;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// A Linux network namespace. It has only a loopback interface, or is one machine of a <c>Lan</c>. The programs run
/// inside. The test connects through sockets that are created inside.
/// </summary>
internal sealed partial class NetworkNamespace : IDisposable
{
    private const int CloneNewNet = 0x40000000;
    private static int _made;

    private readonly string _name = $"diststore-{Environment.ProcessId}-{Interlocked.Increment(ref _made)}";

    private NetworkNamespace(IPAddress address) => Address = address;

    private string Settings => $"/etc/netns/{_name}"; // ip mounts these files over those in /etc

    private string HostsFile => Path.Combine(Settings, "hosts");

    /// <summary>The reason why tests cannot use it here, or <see langword="null"/>.</summary>
    public static string? Missing
    {
        get
        {
            if (!OperatingSystem.IsLinux() || Environment.UserName != "root")
            {
                return "network namespaces need root on Linux";
            }

            if (Programs.Find("ip") is null)
            {
                return "ip is not installed (Debian: apt-get install iproute2)";
            }

            return Programs.Find("iptables") is null
                ? "iptables is not installed (Debian: apt-get install iptables)"
                : null;
        }
    }

    /// <summary>The address of servers that run inside.</summary>
    public IPAddress Address { get; }

    /// <summary>Creates a namespace with a loopback interface.</summary>
    /// <param name="address">The <see cref="Address"/>. An address other than loopback must be assigned later.</param>
    public static NetworkNamespace Create(IPAddress? address = null)
    {
        var network = new NetworkNamespace(address ?? IPAddress.Loopback);
        Run("ip", "netns", "add", network._name);
        network.Link("set", "lo", "up");

        // ip mounts the file only if it exists when a program starts. Otherwise that program would never see a name.
        Directory.CreateDirectory(network.Settings);
        File.Copy("/etc/hosts", network.HostsFile, overwrite: true);
        return network;
    }

    /// <summary>Connects a Redis client from a network, or from the test's own if that is null.</summary>
    public static async Task<Wire> ConnectRedisAsync(NetworkNamespace? network, IPEndPoint server) =>
        new(new TcpClient { Client = await ConnectAsync(network, server) });

    /// <summary>Connects to a port inside the namespace, or on the host network if there is none.</summary>
    public static async ValueTask<Socket> ConnectAsync(NetworkNamespace? network, EndPoint endpoint)
    {
        Socket socket = network is null ? NewSocket() : await network.MakeSocketAsync(NewSocket);
        try
        {
            await socket.ConnectAsync(endpoint);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Sets the host names that programs inside know. Those that run already read them too.</summary>
    public void Name(IEnumerable<(string Name, IPAddress Address)> hosts) =>
        File.WriteAllLines(HostsFile, hosts.Select(static host => $"{host.Address} {host.Name}"));

    /// <summary>
    /// Makes programs that start later ask a name server on loopback, before they read the names of <see cref="Name"/>.
    /// </summary>
    public void AskNameServerFirst()
    {
        File.WriteAllText(Path.Combine(Settings, "nsswitch.conf"), "hosts: dns files\n");
        File.WriteAllText(
            Path.Combine(Settings, "resolv.conf"),
            "nameserver 127.0.0.1\noptions timeout:5 attempts:1\n"
        );
    }

    /// <summary>Makes each look-up take 5 s, until it is disposed. See <see cref="AskNameServerFirst"/>.</summary>
    public async Task<IDisposable> StartSilentNameServerAsync()
    {
        Socket socket = await MakeSocketAsync(static () =>
            new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp)
        );
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 53));
        return socket;
    }

    /// <summary>Returns the prefix that runs a command on a machine with a host name of its own.</summary>
    public static IReadOnlyList<string> OnHost(string name) =>
        ["unshare", "--uts", "sh", "-c", $"echo {name} >/proc/sys/kernel/hostname && exec \"$@\"", "sh"];

    /// <summary>Returns the command that runs this one inside. The process id stays the program's.</summary>
    public IReadOnlyList<string> Wrap(IReadOnlyList<string> command) => ["ip", "netns", "exec", _name, .. command];

    /// <summary>Runs <c>ip link</c> inside.</summary>
    public void Link(params string[] arguments) => Run("ip", ["-n", _name, "link", .. arguments]);

    /// <summary>Connects the namespace to a port of a switch and assigns its <see cref="Address"/>.</summary>
    public void Plug(NetworkNamespace @switch, string bridge, string port)
    {
        @switch.Link("add", port, "type", "veth", "peer", "name", "eth0", "netns", _name);
        @switch.Link("set", port, "master", bridge, "up");
        Assign("eth0");
    }

    /// <summary>Assigns the <see cref="Address"/> to an interface inside and turns it on.</summary>
    public void Assign(string device)
    {
        Run("ip", "-n", _name, "address", "add", $"{Address}/24", "dev", device);
        Link("set", device, "up");
    }

    /// <summary>Drops a random share of the incoming datagrams, by default all.</summary>
    public void DropDatagrams(double share = 1) => DropShare(share, "-p", "udp");

    /// <summary>Drops a random share of the packets from other machines.</summary>
    public void Lose(double share) => DropShare(share, "-i", "eth0");

    /// <summary>Drops a random share of the packets from one other machine.</summary>
    public void LoseFrom(NetworkNamespace other, double share) => DropShare(share, "-s", $"{other.Address}");

    /// <summary>Drops all packets from another machine.</summary>
    public void DropFrom(NetworkNamespace other) => Filter("-A", "INPUT", "-s", $"{other.Address}", "-j", "DROP");

    /// <summary>
    /// Rejects the packets to another machine, if one of their TCP ports is listed. Programs inside get a reset at once,
    /// and the other machine notices only silence.
    /// </summary>
    public void Reject(NetworkNamespace other, params int[] ports)
    {
        string match = $"-d {other.Address} -p tcp -m multiport --ports {string.Join(',', ports)}";
        Filter($"-A OUTPUT {match} -j REJECT --reject-with tcp-reset".Split(' '));
    }

    /// <summary>Drops all packets of the open connections to some ports. New connections work.</summary>
    /// <param name="ports">The ports of the servers.</param>
    /// <param name="resets">True to answer each packet with a reset.</param>
    public void ForgetConnections(int[] ports, bool resets = false)
    {
        string action = resets ? "! --tcp-flags RST RST -j REJECT --reject-with tcp-reset" : "-j DROP";
        string sockets = Run("ip", "netns", "exec", _name, "ss", "-Htn", "state", "established");
        var rules = new List<string>();
        foreach (string line in sockets.Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            string[] columns = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
            int local = IPEndPoint.Parse(columns[2]).Port;
            int remote = IPEndPoint.Parse(columns[3]).Port;
            if (ports.Contains(local) || ports.Contains(remote))
            {
                rules.Add($"-A INPUT -p tcp --sport {remote} --dport {local} {action}");
            }
        }

        Assert.NotEmpty(rules);
        using var directory = new TempDirectory();
        string file = Path.Combine(directory.Path, "rules");
        File.WriteAllLines(file, ["*filter", .. rules, "COMMIT"]);
        Run("ip", "netns", "exec", _name, "iptables-restore", "--noflush", file); // all rules at once
    }

    /// <summary>Limits the outgoing traffic, in megabits per second.</summary>
    public void Slow(int megabits) =>
        Run(
            "ip",
            "netns",
            "exec",
            _name,
            "tc",
            "qdisc",
            "replace",
            "dev",
            "eth0",
            "root",
            "tbf",
            "rate",
            $"{megabits}mbit",
            "burst",
            "64k",
            "latency",
            "300ms"
        );

    /// <summary>Redirects new connections that go to a port of another machine.</summary>
    public void Divert(NetworkNamespace other, int port, IPEndPoint to) =>
        Run(
            "ip",
            "netns",
            "exec",
            _name,
            "iptables",
            "-t",
            "nat",
            "-A",
            "OUTPUT",
            "-p",
            "tcp",
            "-d",
            $"{other.Address}",
            "--dport",
            $"{port}",
            "-j",
            "DNAT",
            "--to-destination",
            $"{to}"
        );

    /// <summary>Stops dropping packets.</summary>
    public void DropNothing() => Filter("-F");

    /// <summary>Returns the number of dropped datagrams.</summary>
    public long DroppedDatagrams()
    {
        string rules = Filter("-L", "INPUT", "-v", "-x", "-n");
        string rule = rules
            .Split('\n')
            .Single(static line =>
                line.Contains("DROP", StringComparison.Ordinal) && !line.StartsWith("Chain", StringComparison.Ordinal)
            );
        return long.Parse(rule.Split(' ', StringSplitOptions.RemoveEmptyEntries)[0], null);
    }

    /// <summary>Creates a socket inside.</summary>
    /// <remarks>
    /// A socket belongs to the namespace of the thread that creates it. Use a new thread: a pool thread would stay in
    /// the namespace.
    /// </remarks>
    public Task<Socket> MakeSocketAsync(Func<Socket> make)
    {
        var made = new TaskCompletionSource<Socket>(TaskCreationOptions.RunContinuationsAsynchronously);
        var thread = new Thread(() =>
        {
            try
            {
                using SafeFileHandle handle = File.OpenHandle($"/run/netns/{_name}", share: FileShare.ReadWrite);
                if (EnterNamespace(handle, CloneNewNet) != 0)
                {
                    throw new IOException(
                        $"cannot enter network namespace {_name}: error {Marshal.GetLastPInvokeError()}"
                    );
                }

                made.SetResult(make());
            }
            catch (Exception e)
            {
                made.SetException(e);
            }
        });
        thread.Start();
        return made.Task;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        Run("ip", "netns", "del", _name);
        Directory.Delete(Settings, recursive: true);
    }

    private static Socket NewSocket() =>
        new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };

    private void DropShare(double share, params string[] match)
    {
        string chance = share.ToString(CultureInfo.InvariantCulture);
        Filter(["-A", "INPUT", .. match, "-m", "statistic", "--mode", "random", "--probability", chance, "-j", "DROP"]);
    }

    private string Filter(params string[] arguments) => Run("ip", ["netns", "exec", _name, "iptables", .. arguments]);

    [LibraryImport("libc", EntryPoint = "setns", SetLastError = true)]
    private static partial int EnterNamespace(SafeFileHandle handle, int kind);
}
