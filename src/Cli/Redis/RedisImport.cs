using System.Collections.Concurrent;
using System.Diagnostics;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>
/// The steps of an import from one server to another: survey, copy and compare. Each can be repeated.
/// </summary>
internal sealed class RedisImport(
    RedisClient source,
    RedisClient target,
    CopyLimits limits,
    TargetWriter writer,
    Terminal terminal
)
{
    private const int ProbeLifetimeMilliseconds = 60_000;

    // Without PEXPIRETIME, an expiry time is the sum of two replies.
    private const int InexactExpiryMilliseconds = 1000;

    private const int CollectionOverheadBytes = 16;
    private const int StreamAttempts = 5;

    // Further keys count as not reported, which only costs a comparison.
    private const int MaxRememberedSkips = 100_000;

    private readonly ConcurrentDictionary<UInt128, bool> _reportedSkips = []; // by KeyName.Hash

    /// <summary>
    /// True if a copy has skipped a key that the survey has not reported, or whose former value is in the target.
    /// </summary>
    public bool HasUnexpectedSkip { get; private set; }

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
            string? reason = await ReadSourceAsync(walk, key, Measure);
            if (reason is not null)
            {
                unsupported.Add(reason, key.Name);
                if (unsupported.Count <= MaxRememberedSkips)
                {
                    _reportedSkips[key.Name.Hash] = true;
                }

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

        string probe = source.IntoPattern($"diststore-import-{Guid.NewGuid():N}");
        await target.CallAsync(0, "SET", probe, "", "PX", ProbeLifetimeMilliseconds);
        bool isShared = (bool)await source.RepeatAsync(() => source.CallAsync(0, "EXISTS", probe));
        await target.CallAsync(0, "DEL", probe);
        return isShared;
    }

    /// <summary>
    /// Deletes the keys that only the target has, and copies all that it can take. Returns the number of copied keys.
    /// </summary>
    public async Task<long> CopyAllAsync()
    {
        await VisitOthersAsync("deleting", writer.DeleteAsync);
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
        await walk.VisitAsync(key => TryCopyAsync(walk, key), writer.DeleteAsync);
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

    /// <summary>Compares all keys of both sides.</summary>
    public async Task<Comparison> CompareAsync()
    {
        var comparison = new Comparison();
        using (var walk = new KeyWalk(source, terminal, "comparing"))
        {
            await walk.VisitAsync(key => CompareKeyAsync(walk, key, comparison));
        }

        await FindOthersAsync(comparison.Different, comparison.Kept);
        return comparison;
    }

    /// <summary>Finds the keys that only the target has.</summary>
    /// <param name="surplus">Receives the keys that a copy deletes.</param>
    /// <param name="kept">Receives the keys that stay, because the source could not hold them.</param>
    public Task FindOthersAsync(KeyFindings surplus, KeyFindings kept) => VisitOthersAsync("comparing", async key =>
        {
            if (await writer.FindReasonToKeepAsync(key) is { } reason)
            {
                kept.Add(reason, key);
            }
            else if (await target.HeadAsync(key) is { } header && !await HasExpiredAsync(header))
            {
                surplus.Add("the source lacks the key", key);
            }
        });

    private async Task CompareKeyAsync(KeyWalk walk, KeyHeader key, Comparison comparison)
    {
        var digest = new Digest();
        if (await ReadSourceAsync(walk, key, digest.AddAsync) is { } reason)
        {
            KeyFindings findings = await target.HasAsync(key.Name) ? comparison.Conflicts : comparison.Skipped;
            findings.Add(reason, key.Name);
            return;
        }

        if (await FindDifferenceAsync(key, digest) is not { } difference || await HasExpiredAsync(key))
        {
            return;
        }

        if (await writer.FindReasonToKeepAsync(key.Name) is { } reasonToKeep)
        {
            comparison.Conflicts.Add($"an import to the source skips that value: {reasonToKeep}", key.Name);
        }
        else
        {
            comparison.Different.Add(difference, key.Name);
        }
    }

    // Returns false if the key is skipped.
    private async Task<bool> TryCopyAsync(KeyWalk walk, KeyHeader key)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                if (await writer.CopyAsync(key, onPart => ReadSourceAsync(walk, key, onPart)) is null)
                {
                    return true;
                }

                if (!_reportedSkips.ContainsKey(key.Name.Hash) || await target.HasAsync(key.Name))
                {
                    HasUnexpectedSkip = true;
                }

                return false;
            }
            catch (ErrorReplyException error) when (key.Type == "stream" && error.Is("ERR") && attempt < StreamAttempts)
            {
                // If a stream is replaced between two reads, its parts do not fit together.
            }
        }
    }

    private async Task VisitOthersAsync(string activity, Func<KeyName, Task> visit)
    {
        using var walk = new KeyWalk(target, terminal, activity);
        await walk.VisitNamesAsync(visit, except: source);
    }

    // Passes on the parts of a value. Stops and returns the reason if the target cannot take the key.
    private Task<string?> ReadSourceAsync(KeyWalk walk, KeyHeader key, Func<ValuePart, ValueTask> onPart) =>
        limits.CheckValueAsync(key, part =>
        {
            walk.Advance(keys: 0, part.SizeBytes);
            return onPart(part);
        });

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
        await foreach (ValuePart part in new ValueReader(target, key, limits.HasStreamCounters).ReadAsync())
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
