using static Diststore.Load.Wide.Template;

namespace Diststore.Load.Wide;

/// <summary>
/// The cases of the HTTP API. Unless places are selected, they call the gateway. Their peer is the gRPC API of etcd's
/// leader.
/// </summary>
internal sealed class HttpCases(Inputs inputs)
{
    private const int ReadKeys = 100;
    private const int WrittenKeys = 9_000_000;
    private const int Flags = 100;
    private const int FillConnections = 32;
    private const string Json = "application/json";

    private readonly Server[] _builds = inputs.Servers("http", usualPlace: "gateway");
    private readonly Server[] _etcd = inputs.Servers("grpc", usualPlace: "leader");

    public IEnumerable<Case> All() =>
        [
            .. inputs.SomeValueSizes.SelectMany(Values),
            .. inputs.Lengths.Select(static length => Math.Clamp(length / 10, 1, 1000)).Distinct().Select(Listing),
            .. Others(),
            .. Histories(),
        ];

    private IEnumerable<Case> Values(int bytes)
    {
        string value = Letters(bytes);
        string key = $"read/{bytes}/{Below(ReadKeys)}";
        bool hasPeer = bytes <= EtcdLink.MaxValueBytes;
        Lazy<bool> data = Fill(KeysBelow($"read/{bytes}/", ReadKeys), value);
        Template? cached = hasPeer ? EtcdLink.Range(key, isLinearizable: false) : null;
        Template? strong = hasPeer ? EtcdLink.Range(key, isLinearizable: true) : null;
        yield return Of(Kind.Reads, $"get of {bytes:N0} bytes", Get($"/v1/kv/{key}"), cached, data);
        yield return Of(
            Kind.Reads,
            $"strong get of {bytes:N0} bytes",
            Get($"/v1/kv/{key}?consistency=strong"),
            strong,
            data
        );

        bool isSmall = bytes == inputs.ValueSizes[0];
        key = $"put/{bytes}/{Below(isSmall ? WrittenKeys : Inputs.KeysFor(bytes))}";
        foreach (int connections in isSmall ? (int[])[1, 64, 256] : [Inputs.Connections])
        {
            string name = $"put of {bytes:N0} bytes, {connections} at once";
            Case put = Of(
                Kind.Writes,
                name,
                Put(key, value),
                hasPeer ? EtcdLink.Put(key, value) : null,
                data: null,
                connections
            );
            yield return connections > Inputs.Connections
                ? put with
                {
                    TurnFactor = 5,
                    Targets = [(Server.Etcd, 1.5)],
                }
                : put;
        }
    }

    private Case Listing(int count)
    {
        string prefix = $"listed/{count}/{SameBelow(Inputs.Spread)}/";
        IEnumerable<string> keys = KeysBelow($"listed/{count}/", Inputs.Spread)
            .SelectMany(one => KeysBelow($"{one}/", count));
        return Of(
            Kind.Listings,
            $"strong listing of {count:N0}",
            Get($"/v1/kv?prefix={prefix}&values=true&limit={count}&consistency=strong"),
            EtcdLink.Range(prefix, isLinearizable: true),
            Fill(keys, Letters(100))
        );
    }

    private IEnumerable<Case> Others()
    {
        Lazy<bool> flags = Fill(KeysBelow("flags/", Flags), Letters(20));
        Template range = EtcdLink.Range("flags/", isLinearizable: false);
        yield return Of(
            Kind.Listings,
            "listing of 100 flags, 32 at once",
            Get("/v1/kv?prefix=flags/&values=true"),
            range,
            flags,
            32
        );

        string keys = string.Join(',', KeysBelow("flags/", Flags).Select(static key => $"\"{key}\""));
        Template read = HttpLink.Request("POST", "/v1/read", $$"""{"keys":[{{keys}}]}""", Json);
        yield return Of(Kind.Reads, "read of 100 keys", read, range, flags);

        string operations =
            $$"""{"operations":[{"add":"sum/{{Below(1000)}}","by":1},{"put":"part/{{Below(1000)}}","value":"YW5u"}]}""";
        Template transaction = HttpLink.Request("POST", "/v1/transaction", operations, Json);
        yield return Of(Kind.Writes, "transaction", transaction, etcd: null, data: null);
    }

    private IEnumerable<Case> Histories()
    {
        const int Keys = 1000;
        const int Records = 20;
        string value = Letters(100);
        IEnumerable<Contender> contenders = _builds
            .Where(static server => server.System == Server.Ours)
            .SelectMany(server =>
                (Contender[])
                    [
                        inputs.Loop(server, Put($"config/written/{Below(Keys)}", value)),
                        inputs.Loop(server, Put($"plain/written/{Below(Keys)}", value)) with
                        {
                            Name = "without one",
                        },
                    ]
            );
        yield return new Case("HTTP: put with a history", Kind.Others, [.. contenders]);

        IEnumerable<string> writes = Enumerable
            .Repeat(KeysBelow("config/read/", Inputs.Spread), Records)
            .SelectMany(static x => x);
        Template history = Get($"/v1/history/config/read/{Below(Inputs.Spread)}");
        yield return Of(Kind.Reads, "history of a key", history, etcd: null, Fill(writes, value));
    }

    private static IEnumerable<string> KeysBelow(string prefix, int count) =>
        Enumerable.Range(0, count).Select(i => prefix + Digits(i));

    private static Template Get(string target) => HttpLink.Request("GET", target);

    private static Template Put(string key, string value) => HttpLink.Request("PUT", $"/v1/kv/{key}", value);

    private Case Of(
        Kind kind,
        string name,
        Template ours,
        Template? etcd,
        Lazy<bool>? data,
        int connections = Inputs.Connections
    )
    {
        Contender[] peers = etcd is null
            ? []
            : Array.ConvertAll(_etcd, server => inputs.Loop(server, etcd, connections));
        return new Case(
            $"HTTP: {name}",
            kind,
            [.. peers, .. _builds.Select(server => inputs.Loop(server, ours, connections))],
            data
        );
    }

    private Lazy<bool> Fill(IEnumerable<string> keys, string value) =>
        Case.Once(() =>
        {
            foreach (Server server in _builds.DistinctBy(static server => server.System))
            {
                Store(server, Put);
            }

            foreach (Server server in value.Length <= EtcdLink.MaxValueBytes ? _etcd : [])
            {
                Store(server, EtcdLink.Put);
            }

            void Store(Server server, Func<string, string, Template> put) =>
                keys.Chunk(100)
                    .AsParallel()
                    .WithDegreeOfParallelism(FillConnections)
                    .ForAll(chunk =>
                    {
                        using Link link = server.Connect();
                        Array.ForEach(chunk, key => link.Call(put(key, value)));
                    });
        });
}
