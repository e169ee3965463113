namespace Diststore.Settings;

/// <summary>Describes each setting. Its default and its valid values are in the table of the program.</summary>
public static class SettingNotes
{
    /// <summary>The descriptions, by setting name.</summary>
    public static IReadOnlyDictionary<string, string> All { get; } = new Dictionary<string, string>(StringComparer.Ordinal)
    {
        ["Node:Name"] = "Unique in the cluster, and the same after every restart. Responses carry it.",
        ["Node:Address"] = "The address to listen on. A node uses it for HTTP, for its silo and for datagrams.",
        ["Http:Port"] = "The port of the HTTP API without TLS.",
        ["Http:Enabled"] = "If false, the HTTP API is served with TLS only.",
        ["Http:AllowedHosts"] = "Hosts that requests may name besides Node:Address; others get 421. Behind a proxy, add the public host.",
        ["Https:Port"] = "The port of the HTTP API with TLS. Used with Https:CertificateFile.",
        ["Https:CertificateFile"] = "Serves the HTTP API with TLS. Reloaded when it changes, like the next two.",
        ["Https:KeyFile"] = "Readable for the user of this process only. It can be the same file.",
        ["Https:ClientCaFile"] = "If set, HTTPS clients need a certificate of one of these CAs.",
        ["Silo:Port"] = "The port where other nodes reach this one: TCP for calls, UDP for datagrams.",
        ["Silo:GatewayPort"] = "The port where gateways reach this node.",
        ["Cluster:Id"] = "The name of the cluster. All its nodes and gateways need the same one.",
        ["Cluster:Join"] = "For nodes: those that keep the membership and the masters' view, the same list everywhere. For gateways: nodes to connect to.",
        ["Cluster:Port"] = "The port where a node of Cluster:Join answers the others. Entries without a port have this one.",
        ["Cluster:VoterPath"] = "By default the folder voter in Data:Path. Holds what this node keeps for Cluster:Join.",
        ["Data:Path"] = "Holds the data of this node only; created if missing. The disk must honour fsync.",
        ["Data:Durability"] = "With Memory, the data is lost when the process ends.",
        ["Data:MaxBytes"] = "Quota for replicated keys and values. Above it, writes get 507 and deletes still work.",
        ["Data:LocalMaxBytes"] = "Quota for the local-only keys and values of this node. Above it, new ones get 507.",
        ["Data:CacheBytes"] = "Cache for data on disk. A master needs more memory than this: docs/performance.md.",
        ["Multicast:Enabled"] = "If false, queries and invalidations go to each node by unicast.",
        ["Multicast:Group"] = "The multicast group of the nodes.",
        ["Multicast:Port"] = "The UDP port of the group.",
        ["Multicast:TimeoutMilliseconds"] = "Time to wait for answers to a who-has query before asking the primary.",
        ["Masters:Eligible"] = "If false, this node votes, keeps copies and answers, but does not become a master. For a small third machine.",
        ["Masters:MinInSync"] = "With 2, writes are refused while only one master is in sync.",
        ["Masters:TombstoneRetention"] = "Time to keep tombstones, for watchers of changes and for a master that comes back.",
        ["Masters:RestartGrace"] = "Time to reserve a master's place after an orderly stop. Until it is back, new writes are on one disk only.",
        ["Masters:SyncRetention"] = "Additional time to keep tombstones that a syncing learner needs. A sync that takes longer starts over.",
        ["Masters:IdempotencyRetention"] = "Minimum time during which a repeated write with the same Idempotency-Key is not applied again.",
        ["Masters:ReplyTimeout"] = "Time to wait for a reply of the other master before it counts as lost.",
        ["Copies:MaxBytes"] = "Memory for copies.",
        ["Copies:TimeToLive"] = "Time after which a copy is dropped, however fresh it is.",
        ["Copies:MaxStaleness"] = "Reads return nothing older unless the request allows it. Use the same value on all nodes.",
        ["Limits:MaxValueBytes"] = "The largest value. Use the same limit on all nodes and gateways.",
        ["Limits:MaxConnections"] = "Above it, the connection that has been idle longest is closed. If none is idle, the new one is closed.",
        ["Limits:MaxBytesInFlight"] = "Memory for request bodies and for responses to slow clients. Above it, requests get 503.",
        ["Limits:MaxStreams"] = "Concurrent watchers of changes, at most half of Limits:MaxConnections. Above it, new ones get 503.",
        ["Security:ClusterKey"] = "The secret that nodes and gateways need to connect to each other. Required unless Node:Address is on loopback.",
        ["Security:ClusterKeyFile"] = "Use it instead of Security:ClusterKey.",
        ["Security:AllowInsecure"] = "If true, no cluster key is required.",
        ["Security:Tokens"] = "Bearer tokens that allow everything. Without any token, the API is open. Put them into a file, see next.",
        ["Security:TokensFile"] = "Bearer tokens with roles, a line each: 'NAME read|write|admin SHA256-OF-THE-TOKEN [KEY-PREFIX]'. Reloaded when it changes.",
        ["Security:AuditWrites"] = "If true, the log has a line for each written key. Administrative and refused requests always have one.",
    };
}
