using System.Net;
using Diststore.Connections;
using Diststore.Settings;
using static Diststore.Settings.SettingValues;

namespace Diststore.Silo;

/// <summary>All settings of a node. Those that gateways share come from <see cref="CommonSettings"/>.</summary>
internal static class SettingsTable
{
    private static readonly TimeSpan s_maxRetention = TimeSpan.FromDays(366);
    private static readonly TimeSpan s_second = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_minReplyTimeout = TimeSpan.FromMilliseconds(50);

    public static IReadOnlyList<Setting<SiloSettings>> All { get; } =
    [
        new("Node:Address", "127.0.0.1", "the IPv4 address of this machine that other nodes can reach",
            (s, v) => TakeIPv4(v, x => s.Address = x) && !s.Address.Equals(IPAddress.Any)),
        new("Http:Port", "8181", PortWords, (s, v) => TakePort(v, x => s.HttpPort = x), "1", "65535"),
        new("Https:Port", "8444", PortWords, (s, v) => TakePort(v, x => s.HttpsPort = x), "1", "65535"),
        new("Silo:Port", "11111", PortWords, (s, v) => TakePort(v, x => s.SiloPort = x), "1", "65535"),
        new("Silo:GatewayPort", "30000", PortWords, (s, v) => TakePort(v, x => s.GatewayPort = x), "1", "65535"),
        new("Cluster:Join", "none", "1, 3 or 5 nodes with commas between them, each as host or host:port",
            (s, v) => TakeVoters(v, x => s.Join = x)),
        new("Cluster:Port", "12111", PortWords, (s, v) => TakePort(v, x => s.VoterPort = x), "1", "65535"),
        new("Cluster:VoterPath", "./data/NAME/voter", "a directory", (s, v) => v.Length > 0 && Do(s.VoterPath = v)),
        new("Data:Path", "./data/NAME", "a directory; with --nodes, each node has a subdirectory",
            (s, v) => v.Length > 0 && !v.Contains('\0', StringComparison.Ordinal) && Do(s.DataPath = v)),
        new("Data:Durability", "Fsync", "Fsync (writes are on disk before they are acknowledged) or Memory",
            (s, v) => TakeWord<DataDurability>(v, x => s.Durability = x)),
        new("Data:MaxBytes", "0", BytesWords + "or 0 for no limit",
            (s, v) => TakeBytes(v, 0, long.MaxValue, x => s.DataMaxBytes = x), "0", "9223372036854775807"),
        new("Data:LocalMaxBytes", "64 MiB", BytesWords + "or 0 for no local-only entries",
            (s, v) => TakeBytes(v, 0, long.MaxValue, x => s.LocalMaxBytes = x), "0", "9223372036854775807"),
        new("Data:CacheBytes", "64 MiB", BytesWords + "from 1 MiB to 1024 GiB",
            (s, v) => TakeBytes(v, 1 << 20, CommonSettings.MostMemoryBytes, x => s.DataCacheBytes = x), "1 MiB", "1024 GiB"),
        new("Multicast:Enabled", "true", "true or false", (s, v) => TakeBool(v, x => s.MulticastEnabled = x)),
        new("Multicast:Group", "239.192.74.1", "an IPv4 multicast address, 224.0.0.0 to 239.255.255.255",
            (s, v) => TakeIPv4(v, x => s.MulticastGroup = x) && s.MulticastGroup.GetAddressBytes()[0] is >= 224 and <= 239),
        new("Multicast:Port", "4983", PortWords, (s, v) => TakePort(v, x => s.MulticastPort = x), "1", "65535"),
        new("Multicast:TimeoutMilliseconds", "100", "1 to 10000",
            (s, v) => TakeInt(v, 1, 10_000, x => s.WhoHasTimeout = TimeSpan.FromMilliseconds(x)), "1", "10000"),
        new("Masters:Eligible", "true", "true or false", (s, v) => TakeBool(v, x => s.IsEligible = x)),
        new("Masters:MinInSync", "1", "1 or 2", (s, v) => TakeInt(v, 1, 2, x => s.MinInSync = x), "1", "2"),
        new("Masters:TombstoneRetention", "01:00:00", SpanWords + "from 00:00:01 to 366 days",
            (s, v) => TakeSpan(v, s_second, s_maxRetention, x => s.TombstoneRetention = x), "00:00:01", "366.00:00:00"),
        new("Masters:RestartGrace", "00:00:00", SpanWords + "from 00:00:00 to 1 day",
            (s, v) => TakeSpan(v, TimeSpan.Zero, TimeSpan.FromDays(1), x => s.RestartGrace = x), "00:00:00", "1.00:00:00"),
        new("Masters:SyncRetention", "06:00:00", SpanWords + "from 00:00:01 to 366 days",
            (s, v) => TakeSpan(v, s_second, s_maxRetention, x => s.SyncRetention = x), "00:00:01", "366.00:00:00"),
        new("Masters:IdempotencyRetention", "00:10:00", SpanWords + "from 00:00:01 to 1 day",
            (s, v) => TakeSpan(v, s_second, TimeSpan.FromDays(1), x => s.IdempotencyRetention = x), "00:00:01", "1.00:00:00"),
        new("Masters:ReplyTimeout", "00:00:01", SpanWords + "from 00:00:00.05 to 00:00:04",
            (s, v) => TakeSpan(v, s_minReplyTimeout, 4 * s_second, x => s.ReplyTimeout = x), "00:00:00.05", "00:00:04"),
        new("Copies:MaxBytes", "256 MiB", BytesWords + "from 1 MiB to 1024 GiB",
            (s, v) => TakeBytes(v, 1 << 20, CommonSettings.MostMemoryBytes, x => s.CopiesMaxBytes = x), "1 MiB", "1024 GiB"),
        .. CommonSettings.Table<SiloSettings>(ClusterKey.Format, TakeKey),
    ];

    private static bool TakeVoters(string value, Action<string[]> take)
    {
        string[] entries = value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        bool isValid = entries.Length is 0 or 1 or 3 or 5
            && entries.Distinct(StringComparer.OrdinalIgnoreCase).Count() == entries.Length
            && entries.All(static entry => IsHostAndPort(entry) || Uri.CheckHostName(entry) is UriHostNameType.Dns or UriHostNameType.IPv4);
        if (isValid)
        {
            take(entries);
        }

        return isValid;
    }

    private static bool TakeKey(SiloSettings settings, string value) =>
        ClusterKey.TryParse(value, out IReadOnlyList<string> keys) && Do(settings.ClusterKeys = keys);
}
