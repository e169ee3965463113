using static Diststore.Load.Wide.Template;

namespace Diststore.Load.Wide;

/// <summary>The cases of the HTTP API. Their peer is the gRPC API of etcd's leader.</summary>
internal sealed class HttpCases(Inputs inputs)
{
    private const int ReadKeys = 100;
    private const int WrittenKeys = 9_000_000;
    private const int Flags = 100;
    private const string Json = "application/json";

    private readonly (string Name, string Address)[] _ours = inputs.Servers("http");
    private readonly (string Name, string Address)[] _etcd = inputs.Servers("etcd");

    public IEnumerable<Case> All() =>
        [.. inputs.ValueSizes.SelectMany(Values), .. inputs.Lengths.SelectMany(Listings), .. Others(), .. Histories()];

    private IEnumerable<Case> Values(int bytes)
    {
        string value = inputs.Text(bytes);
        string key = $"read/{bytes}/{Below(ReadKeys)}";
        bool hasPeer = bytes <= EtcdLink.MaxValueBytes;
        Lazy<bool> data = Fill($"read/{bytes}/", ReadKeys, value);
        Template? cached = hasPeer ? EtcdLink.Range(key, isLinearizable: false) : null;
        Template? strong = hasPeer ? EtcdLink.Range(key, isLinearizable: true) : null;
        yield return Of($"get of {bytes:N0} bytes", Get($"/v1/kv/{key}"), cached, data);
        yield return Of($"strong get of {bytes:N0} bytes", Get($"/v1/kv/{key}?consistency=strong"), strong, data);

        bool isSmall = bytes == inputs.ValueSizes[0];
        key = $"put/{bytes}/{Below(isSmall ? WrittenKeys : Inputs.KeysFor(bytes))}";
        foreach (int connections in isSmall ? (int[])[1, 64, 256] : [Inputs.Connections])
        {
            Template? put = hasPeer ? EtcdLink.Put(key, value) : null;
            yield return Of(
                $"put of {bytes:N0} bytes, {connections} at once",
                Put(key, value),
                put,
                data: null,
                connections
            );
        }
    }

    private IEnumerable<Case> Listings(int length)
    {
        int count = Math.Max(1, length / 10);
        string prefix = $"listed/{count}/";
        Lazy<bool> data = Fill(prefix, count, inputs.Text(100));
        Template listing = Get($"/v1/kv?prefix={prefix}&values=true&limit={Math.Min(count, 1000)}&consistency=strong");
        yield return Of($"strong listing of {count:N0}", listing, EtcdLink.Range(prefix, isLinearizable: true), data);
    }

    private IEnumerable<Case> Others()
    {
        Lazy<bool> flags = Fill("flags/", Flags, inputs.Text(20));
        Template range = EtcdLink.Range("flags/", isLinearizable: false);
        yield return Of("listing of 100 flags, 32 at once", Get("/v1/kv?prefix=flags/&values=true"), range, flags, 32);

        string keys = string.Join(',', Enumerable.Range(0, Flags).Select(static i => $"\"flags/{Digits(i)}\""));
        yield return Of(
            "read of 100 keys",
            HttpLink.Request("POST", "/v1/read", $$"""{"keys":[{{keys}}]}""", Json),
            range,
            flags
        );

        string transaction =
            $$"""{"operations":[{"add":"sum/{{Below(1000)}}","by":1},{"put":"part/{{Below(1000)}}","value":"YW5u"}]}""";
        yield return Of(
            "transaction",
            HttpLink.Request("POST", "/v1/transaction", transaction, Json),
            etcd: null,
            data: null
        );
    }

    // Each write has another value, because the same value again would make no record.
    private IEnumerable<Case> Histories()
    {
        const int Keys = 1000;
        const int Records = 20;
        string value = inputs.Text(92) + Below(WrittenKeys);
        foreach ((string Name, string Address) server in _ours)
        {
            Contender with = At(server, Put($"config/written/{Below(Keys)}", value), Inputs.Connections);
            Contender without = At(server, Put($"plain/written/{Below(Keys)}", value), Inputs.Connections);
            yield return new Case("HTTP: put with a history", [with], [without with { Name = "without one" }]);
        }

        Lazy<bool> data = Case.Once(() =>
        {
            using var link = new HttpLink(_ours[0].Address);
            for (int i = 0; i < Records; i++)
            {
                link.Call(Put("config/read", value));
            }
        });
        yield return Of("history of a key", Get("/v1/history/config/read"), etcd: null, data);
    }

    private static Template Get(string target) => HttpLink.Request("GET", target);

    private static Template Put(string key, string value) => HttpLink.Request("PUT", $"/v1/kv/{key}", value);

    private Contender At((string Name, string Address) server, Template request, int connections) =>
        Contender.Of(server.Name, () => new HttpLink(server.Address), connections, request, inputs.Seed);

    private Case Of(string name, Template ours, Template? etcd, Lazy<bool>? data, int connections = Inputs.Connections)
    {
        Contender[] peers = etcd is null ? [] : Array.ConvertAll(_etcd, AtEtcd);
        return new Case($"HTTP: {name}", Array.ConvertAll(_ours, server => At(server, ours, connections)), peers, data);

        Contender AtEtcd((string Name, string Address) server) =>
            Contender.Of(server.Name, () => new EtcdLink(server.Address), connections, etcd, inputs.Seed);
    }

    private Lazy<bool> Fill(string prefix, int count, string value) =>
        Case.Once(() =>
        {
            Store(() => new HttpLink(_ours[0].Address), Put);
            foreach ((_, string address) in value.Length <= EtcdLink.MaxValueBytes ? _etcd : [])
            {
                Store(() => new EtcdLink(address), EtcdLink.Put);
            }

            void Store(Func<Link> connect, Func<string, string, Template> put) =>
                Parallel.ForEach(Enumerable.Range(0, count).Chunk(100), chunk =>
                {
                    using Link link = connect();
                    Array.ForEach(chunk, i => link.Call(put(prefix + Digits(i), value)));
                });
        });
}
