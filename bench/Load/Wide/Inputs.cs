namespace Diststore.Load.Wide;

/// <summary>The servers, the sizes and the random source of the cases.</summary>
internal sealed class Inputs(Arguments arguments)
{
    /// <summary>The connections of a case whose name has no other number.</summary>
    public const int Connections = 16;

    /// <summary>The least number of keys in a case. A batch would store a single one once for all.</summary>
    public const int Spread = 16;

    private readonly Server[] _servers = Server.AllOf(arguments);

    /// <summary>Main thread only.</summary>
    public Random Random { get; } = new(arguments.Number("seed", 1));

    /// <summary>The lengths of values. By default they lie on both sides of 1 KiB, 4 KiB and 64 KiB.</summary>
    public int[] ValueSizes { get; } = arguments.Numbers("bytes", [100, 900, 1200, 3600, 10_000, 60_000, 100_000]);

    /// <summary>The first, a middle and the last of these.</summary>
    public int[] SomeValueSizes =>
        [.. new[] { 0, ValueSizes.Length * 2 / 3, ^1 }.Select(i => ValueSizes[i]).Distinct()];

    /// <summary>The lengths of collections.</summary>
    public int[] Lengths { get; } = arguments.Numbers("elements", [10, 1000, 10_000]);

    public int FewKeys { get; } = arguments.Numbers("keys", [1000])[0];

    public int ManyKeys { get; } = arguments.Numbers("keys", [1_000_000])[^1];

    /// <summary>Returns the number of keys for values of a length. Together they have about 20 MB at most.</summary>
    public static int KeysFor(int valueBytes) => Math.Clamp(20_000_000 / valueBytes, Spread, 10_000);

    /// <summary>Returns the selected servers. By default, Diststore is called at the usual place.</summary>
    public Server[] Servers(string protocol, string usualPlace)
    {
        string[] places = arguments.All("at") is [_, ..] and var selected ? selected : [usualPlace];
        string[] systems = [Server.Ours, .. arguments.All("against")];
        return
        [
            .. systems.SelectMany(system =>
                _servers
                    .Where(server => server.System == system && server.Protocol == protocol)
                    .Where(server => !server.IsDiststore || places.Contains(server.Place))
            ),
        ];
    }

    /// <summary>Returns a port of the present build.</summary>
    public Server Ours(string protocol, string place) =>
        _servers.Single(server => (server.System, server.Protocol, server.Place) == (Server.Ours, protocol, place));

    public Contender Loop(Server server, Template request, int connections = Connections) =>
        new(server, new ClosedLoop(server, request, connections, Random).Run);
}
