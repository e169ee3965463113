namespace Diststore.Tests.Common;

/// <summary>
/// The smallest and the largest value of each setting with a range. Tests compare them with the options of the programs
/// and start processes with them.
/// </summary>
internal static class SettingBounds
{
    public static IReadOnlyList<(string Name, string Least, string Greatest)> Silo { get; } =
    [
        ("Http:Port", "1", "65535"),
        ("Http:HealthPort", "0", "65535"),
        ("Https:Port", "1", "65535"),
        ("Silo:Port", "1", "65535"),
        ("Silo:GatewayPort", "1", "65535"),
        ("Cluster:Port", "1", "65535"),
        ("Redis:Port", "0", "65535"),
        ("Redis:LocalCachePort", "0", "65535"),
        ("Limits:FailoverTimeout", "00:00:03", "00:00:30"),
        ("Redis:MaxCommandTime", "00:00:00", "00:01:00"),
        ("Redis:MaxCommandBytes", "16 MiB", "128 MiB"),
        ("Data:MaxBytes", "0", "9223372036854775807"),
        ("Data:LocalMaxBytes", "0", "9223372036854775807"),
        ("Data:CacheBytes", "1 MiB", "1024 GiB"),
        ("Multicast:Port", "1", "65535"),
        ("Multicast:TimeoutMilliseconds", "1", "10000"),
        ("Masters:MinInSync", "1", "2"),
        ("Masters:TombstoneRetention", "00:00:01", "366.00:00:00"),
        ("Masters:RestartGrace", "00:00:00", "1.00:00:00"),
        ("Masters:IdempotencyRetention", "00:00:01", "1.00:00:00"),
        ("Masters:ReplyTimeout", "00:00:00.05", "00:00:04"),
        ("LocalCache:MaxBytes", "1 MiB", "1024 GiB"),
        ("LocalCache:MaxStaleness", "00:00:00.05", "1.00:00:00"),
        ("Limits:MaxValueBytes", "1", "64 MiB"),
        ("Limits:MaxConnections", "1", "1000000"),
        ("Limits:MaxClientMemory", "1 MiB", "1024 GiB"),
        ("Limits:MaxWatchers", "1", "100000"),
    ];

    public static IReadOnlyList<(string Name, string Least, string Greatest)> Gateway { get; } =
    [
        ("Http:Port", "0", "65535"),
        ("Http:HealthPort", "0", "65535"),
        ("Https:Port", "0", "65535"),
        ("LocalCache:MaxBytes", "0", "1024 GiB"),
        .. Silo.Where(static setting =>
            setting.Name is "LocalCache:MaxStaleness"
            || setting.Name.StartsWith("Redis:", StringComparison.Ordinal)
            || setting.Name.StartsWith("Limits:", StringComparison.Ordinal)
        ),
    ];
}
