namespace Diststore.Load.Wide;

/// <summary>One port of a system.</summary>
/// <param name="System">Diststore, its older build, or a peer.</param>
/// <param name="Place">The role of the process, such as the primary or a gateway.</param>
/// <param name="Protocol">One of redis, http and grpc.</param>
/// <param name="Address">The IP address and the port.</param>
/// <param name="Processes">All processes of the system.</param>
internal sealed record Server(string System, string Place, string Protocol, string Address, ServerProcess[] Processes)
{
    public const string Ours = "Diststore";
    public const string Older = "older";
    public const string Kvrocks = "Kvrocks";
    public const string Valkey = "Valkey";
    public const string Etcd = "etcd";

    public bool IsDiststore => System is Ours or Older;

    /// <summary>Reads each <c>--server SYSTEM,PLACE,PROTOCOL,ADDRESS</c> and <c>--process SYSTEM,NAME,ID</c>.</summary>
    public static Server[] AllOf(Arguments arguments)
    {
        ILookup<string, ServerProcess> processes = Fields("process")
            .ToLookup(static fields => fields[0], static fields => new ServerProcess(fields[1], fields[2]));
        return [.. Fields("server").Select(one => new Server(one[0], one[1], one[2], one[3], [.. processes[one[0]]]))];

        IEnumerable<string[]> Fields(string option) => arguments.All(option).Select(static text => text.Split(','));
    }

    public Link Connect() =>
        Protocol switch
        {
            "redis" => new RespLink(Address),
            "http" => new HttpLink(Address),
            "grpc" => new EtcdLink(Address),
            _ => throw new ArgumentException($"there is no protocol {Protocol}"),
        };
}
