using Diststore.Cli.Operating;

namespace Diststore.Cli.Redis;

/// <summary>Decides what an import cannot copy. Each check returns the reason, or null. Thread-safe.</summary>
/// <param name="target">The target.</param>
/// <param name="maxStringBytes">The size of the target's largest string.</param>
/// <param name="latestExpiry">The target's latest expiry time, in Unix milliseconds.</param>
internal sealed class TargetLimits(RedisServer target, long maxStringBytes, long latestExpiry)
{
    // The limit of a node, from docs/redis.md.
    private const int MaxElementBytes = 4 << 20;

    public static async Task<TargetLimits> ReadAsync(RedisServer target)
    {
        if (!target.IsDiststore)
        {
            return new TargetLimits(target, maxStringBytes: long.MaxValue, latestExpiry: long.MaxValue);
        }

        long maxStringBytes = await target.SettingAsync("proto-max-bulk-len") ?? MaxElementBytes;
        long latestExpiry = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();
        return new TargetLimits(target, maxStringBytes, latestExpiry);
    }

    public string? Check(KeyHeader key)
    {
        if (!ValueReader.Knows(key.Type))
        {
            return $"the type {key.Type} belongs to a module";
        }

        if (key.Type == "string" && key.SizeBytes > maxStringBytes)
        {
            return $"the string has more than {maxStringBytes:N0} bytes (Limits:MaxValueBytes)";
        }

        return key.ExpiresAt > latestExpiry ? "the key expires after the year 9999" : null;
    }

    public string? Check(ValuePart part)
    {
        // XPENDING gives such an entry the idle time -1.
        if (part.Options is ["IDLE", -1L, ..])
        {
            return "XNACK has left a pending entry without a consumer";
        }

        bool isTooLarge = target.IsDiststore && part.Command != "SET" && part.SizeBytes > MaxElementBytes;
        return isTooLarge ? $"an element has more than {MaxElementBytes:N0} bytes" : null;
    }

    /// <summary>Checks the quota.</summary>
    /// <param name="bytes">The estimated size of all keys in the target.</param>
    public string? CheckRoom(long bytes)
    {
        long quota = target.InfoNumber("maxmemory");
        if (quota == 0 || bytes <= quota)
        {
            return null;
        }

        string setting = target.IsDiststore ? "Data:MaxBytes" : "maxmemory";
        return $"the data needs about {Bytes.Text(bytes)}, but the target has room for {Bytes.Text(quota)} ({setting})";
    }
}
