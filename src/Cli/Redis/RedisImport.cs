using System.Diagnostics;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>
/// The steps of an import from one server to another: survey, copy and compare. Each can be repeated.
/// </summary>
internal sealed class RedisImport(RedisServer source, RedisServer target, TargetLimits limits, Terminal terminal)
{
    private const int ProbeLifetimeMilliseconds = 60_000;

    // Without PEXPIRETIME, an expiry time is the sum of two replies.
    private const int InexactExpiryMilliseconds = 1000;

    private const int CollectionOverheadBytes = 16;
    private const int StreamAttempts = 5;

    private readonly bool _hasStreamCounters = source.Version.Major >= 7 && target.Version.Major >= 7;

    /// <summary>True if a copy has met a key that the target cannot take.</summary>
    public bool HasSkipped { get; private set; }

    /// <summary>Reads all of the source, and describes the keys that can be copied.</summary>
    /// <param name="unsupported">Receives the other keys.</param>
    public async Task<Survey> SurveyAsync(KeyFindings unsupported)
    {
        var clock = Stopwatch.StartNew();
        long keys = 0;
        long parts = 0;
        long bytes = 0;
        using var walk = new KeyWalk(source, terminal, "checking");
        await walk.VisitAsync(async key =>
        {
            long size = key.Name.Bytes.Length + (key.Type == "string" ? 0 : CollectionOverheadBytes);
            string? reason = await target.CheckNameAsync(key.Name) ?? await ReadSourceAsync(walk, key, Measure);
            if (reason is not null)
            {
                unsupported.Add(reason, key.Name);
                return;
            }

            Interlocked.Increment(ref keys);
            Interlocked.Add(ref bytes, size);

            ValueTask Measure(ValuePart part)
            {
                size += part.StoredBytes;
                Interlocked.Increment(ref parts);
                return ValueTask.CompletedTask;
            }
        });
        return new Survey(keys, parts, bytes, clock.Elapsed.TotalSeconds);
    }

    /// <summary>
    /// Returns whether both addresses lead to the same data, as two nodes of a cluster do. A copy would destroy it.
    /// </summary>
    public async Task<bool> SharesDataAsync()
    {
        // A replica could get the probe too late.
        if (source.Info("master_replid") is { } replicationId && replicationId == target.Info("master_replid"))
        {
            return true;
        }

        string probe = $"diststore-import-{Guid.NewGuid():N}";
        await target.CallAsync(0, "SET", probe, "", "PX", ProbeLifetimeMilliseconds);
        bool isShared = (bool)await source.CallAsync(0, "EXISTS", probe);
        await target.CallAsync(0, "DEL", probe);
        return isShared;
    }

    /// <summary>
    /// Deletes the keys that only the target has, and copies all that it can take. Returns the number of copied keys.
    /// </summary>
    public async Task<long> CopyAllAsync()
    {
        await VisitOthersAsync("deleting", DeleteAsync);
        long keys = 0;
        using var walk = new KeyWalk(source, terminal, "copying");
        await walk.VisitAsync(async key =>
        {
            if (await TryCopyAsync(walk, key))
            {
                Interlocked.Increment(ref keys);
            }
        });
        return keys;
    }

    /// <summary>Copies or deletes the keys with these names, in each database that either side uses.</summary>
    public async Task CopyNamesAsync(byte[][] names)
    {
        if (names.Length == 0)
        {
            return;
        }

        IEnumerable<int> databases = (await source.CountKeysAsync()).Keys.Union((await target.CountKeysAsync()).Keys);
        KeyName[] keys = [.. databases.SelectMany(database => names.Select(name => new KeyName(database, name)))];
        using var walk = new KeyWalk(source, terminal, "following") { Names = keys };
        await walk.VisitAsync(key => TryCopyAsync(walk, key), DeleteAsync);
    }

    /// <summary>Copies the streams that have consumer groups on either side.</summary>
    public async Task CopyGroupsAsync()
    {
        using var walk = new KeyWalk(source, terminal, "copying streams") { Type = "stream" };
        await walk.VisitAsync(async key =>
        {
            bool isCopied = await target.CheckNameAsync(key.Name) is null;
            if (isCopied && (await source.HasGroupsAsync(key.Name) || await target.HasGroupsAsync(key.Name)))
            {
                await TryCopyAsync(walk, key);
            }
        });
    }

    /// <summary>Compares each key of the source with the target.</summary>
    /// <param name="different">Receives the keys that differ.</param>
    /// <param name="unsupported">Receives the keys that the target cannot take.</param>
    public async Task CompareAsync(KeyFindings different, KeyFindings unsupported)
    {
        using var walk = new KeyWalk(source, terminal, "comparing");
        await walk.VisitAsync(async key =>
        {
            var digest = new Digest();
            string? reason = await target.CheckNameAsync(key.Name) ?? await ReadSourceAsync(walk, key, digest.AddAsync);
            if (reason is not null)
            {
                unsupported.Add(reason, key.Name);
            }
            else if (await FindDifferenceAsync(key, digest) is { } difference && !await HasExpiredAsync(key))
            {
                different.Add(difference, key.Name);
            }
        });
    }

    /// <summary>Finds the keys that only the target has.</summary>
    public Task FindOthersAsync(KeyFindings different) => VisitOthersAsync("comparing", async key =>
        {
            if (await target.HeadAsync(key) is { } header && !await HasExpiredAsync(header))
            {
                different.Add("the source lacks the key", key);
            }
        });

    private async Task DeleteAsync(KeyName key)
    {
        if (await target.CheckNameAsync(key) is null)
        {
            await target.CallAsync(key.Database, "UNLINK", key.Bytes);
        }
    }

    // Returns false if the target cannot take the key.
    private async Task<bool> TryCopyAsync(KeyWalk walk, KeyHeader key)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                if (await TryCopyOnceAsync(walk, key))
                {
                    return true;
                }

                HasSkipped = true;
                return false;
            }
            catch (ErrorReplyException error) when (key.Type == "stream" && error.Is("ERR") && attempt < StreamAttempts)
            {
                // If a stream is replaced between two reads, its parts do not fit together.
            }
        }
    }

    private async Task<bool> TryCopyOnceAsync(KeyWalk walk, KeyHeader key)
    {
        if (await target.CheckNameAsync(key.Name) is not null)
        {
            return false;
        }

        var writer = new ValueWriter(target, key);
        if (await ReadSourceAsync(walk, key, writer.WriteAsync) is not null)
        {
            await writer.DiscardAsync();
            return false;
        }

        await writer.CompleteAsync();
        return true;
    }

    private async Task VisitOthersAsync(string activity, Func<KeyName, Task> visit)
    {
        using var walk = new KeyWalk(target, terminal, activity);
        await walk.VisitNamesAsync(async key =>
        {
            if (await source.CheckNameAsync(key) is not null || await source.TypeAsync(key) == KeyHeader.NoType)
            {
                await visit(key);
            }
        });
    }

    // Passes on the parts of a value. Stops and returns the reason if the target cannot take the key.
    private async Task<string?> ReadSourceAsync(KeyWalk walk, KeyHeader key, Func<ValuePart, ValueTask> onPart)
    {
        if (limits.Check(key) is { } keyReason)
        {
            return keyReason;
        }

        var reader = new ValueReader(source, key, _hasStreamCounters);
        await foreach (ValuePart part in reader.ReadAsync())
        {
            string? reason = reader.HasExpiringField ? "a field of the hash has an expiry time" : limits.Check(part);
            if (reason is not null)
            {
                return reason;
            }

            await onPart(part);
            walk.Advance(keys: 0, part.SizeBytes);
        }

        return null;
    }

    private async Task<string?> FindDifferenceAsync(KeyHeader key, Digest expected)
    {
        if (await target.HeadAsync(key.Name) is not { } copy)
        {
            return "the target lacks the key";
        }

        if (copy.Type != key.Type)
        {
            return "the type differs";
        }

        var digest = new Digest();
        await foreach (ValuePart part in new ValueReader(target, key, _hasStreamCounters).ReadAsync())
        {
            await digest.AddAsync(part);
        }

        if (digest.Sum != expected.Sum)
        {
            return "the value differs";
        }

        int tolerance = source.HasExactExpiry && target.HasExactExpiry ? 0 : InexactExpiryMilliseconds;
        long distance = Math.Abs((key.ExpiresAt ?? long.MaxValue) - (copy.ExpiresAt ?? long.MaxValue));
        return distance > tolerance ? "the expiry time differs" : null;
    }

    // The clocks of the servers can differ, so a key can have expired on only one of them.
    private async Task<bool> HasExpiredAsync(KeyHeader key) =>
        key.ExpiresAt is { } time && time <= Math.Max(await source.TimeAsync(), await target.TimeAsync());

    private sealed class Digest
    {
        private long _count;

        public UInt128 Sum { get; private set; }

        public ValueTask AddAsync(ValuePart part)
        {
            Sum += part.Hash(_count);
            _count++;
            return ValueTask.CompletedTask;
        }
    }
}
