using System.Text;
using System.Text.Json;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.History;

/// <summary>A query for a page of whole histories, in key order. Its reply is the JSON of <c>/v1/history</c>.</summary>
/// <param name="Prefix">The prefix of the keys, or the only key.</param>
/// <param name="IsKey">True for the history of one key.</param>
/// <param name="Writable">The keys whose former values the client may read.</param>
/// <param name="After">The key after which the page begins.</param>
/// <param name="Limit">The most keys.</param>
/// <param name="Version">Selects the one record with this former version. It then has its value at any size.</param>
[GenerateSerializer, Immutable, Alias("diststore.readhistory")]
public sealed record ReadHistory(
    [property: Id(0)] string Prefix,
    [property: Id(1)] bool IsKey,
    [property: Id(2)] PrefixSet Writable,
    [property: Id(3)] string? After = null,
    [property: Id(4)] int Limit = 1,
    [property: Id(5)] string? Version = null
) : StoreCommand
{
    /// <summary>The most keys of a page.</summary>
    public const int MaxLimit = 1000;

    // No further key begins after about this many bytes.
    private const int PageBytes = 1 << 20;

    // A longer value needs a request of its own. Otherwise one history could have 20 MiB.
    private const int MaxInlineBytes = 64 << 10;

    /// <inheritdoc/>
    public override bool IsQuery => true;

    /// <inheritdoc/>
    public override bool IsValid =>
        Prefix is not null && !(IsKey && SystemKeys.IsSystem(Prefix)) && Limit is > 0 and <= MaxLimit;

    /// <inheritdoc/>
    public override byte[] Evaluate(KeySpace keys)
    {
        var coverage = new HistoryCoverage(keys.ValueOf(SystemKeys.HistoryCoverage));
        long? covered = coverage.SinceOf(Prefix);
        long since = Math.Max(covered ?? 0, keys.Now.ToUnixTimeMilliseconds() - HistoryIndex.Retention);
        (IEnumerable<string> names, string? next) = FindKeys(keys);
        List<KeyHistory> histories = [];
        long bytes = 0;
        foreach (string key in names)
        {
            if (bytes >= PageBytes)
            {
                next = histories[^1].Key;
                break;
            }

            // The query's prefix may be wider than the covered one, and then knows nothing of its gaps.
            long keySince = Math.Max(since, coverage.SinceOf(key) ?? 0);
            histories.Add(Read(HistoryIndex.Load(keys, key), keySince, keys));
            bytes += histories[^1].Records.Sum(SizeOf) + Entry.SizeOfKey(key);
        }

        bool isCovered = covered is not null && Encoding.UTF8.GetByteCount(Prefix) <= HistoryIndex.MaxKeyBytes;
        DateTime? jumpedAt = TimeJump.Load(keys) is { } jump && jump.Time >= since ? TimeOf(jump.Time) : null;
        DateTime? completeSince = isCovered ? jumpedAt ?? TimeOf(since) : null;
        var page = new HistoryPage(keys.Now.UtcDateTime, completeSince, jumpedAt, histories, next);
        return JsonSerializer.SerializeToUtf8Bytes(page, HistoryJson.Default.HistoryPage);
    }

    private static DateTime TimeOf(long time) => DateTimeOffset.FromUnixTimeMilliseconds(time).UtcDateTime;

    private static int SizeOf(HistoryRecord record) => Entry.OverheadBytes + (record.Former?.Value?.Length ?? 0);

    private (IEnumerable<string> Keys, string? Next) FindKeys(KeySpace keys)
    {
        string first = HistoryIndex.KeyOf(Prefix);
        if (IsKey)
        {
            return (keys.Find(first) is null ? [] : [Prefix], null);
        }

        string after = After is null or "" || SystemKeys.IsSystem(After) ? DeploymentLog.EndKey : After;
        HeaderPage page = keys.Scan(first, HistoryIndex.KeyOf(after), Limit);
        string? next = page.Next is null ? null : SystemKeys.TaskIdOf(page.Next);
        return (page.Headers.Select(static header => SystemKeys.TaskIdOf(header.Key)), next);
    }

    private KeyHistory Read(HistoryIndex index, long coveredSince, KeySpace keys)
    {
        long since = Math.Max(index.CompleteSince, coveredSince);
        bool showsValues = Writable.Contains(index.Key);
        List<HistoryRecord> records = [];
        string? valueKey = index.Key; // has the value that the record has written
        for (long number = index.Next - 1; number >= index.First; number--)
        {
            // A repair of a damaged store can have lost a record.
            HistoryRecord? record = keys.ValueOf(index.RecordKeyOf(number)) is { } stored
                ? HistoryRecord.Decode(stored)
                : null;
            long time = index.Times[number - index.First];
            valueKey = record?.Former switch
            {
                null => null,
                { SameValue: true } => time >= since ? valueKey : null, // a change without a record may have followed
                _ => index.ValueKeyOf(number),
            };
            if (record is not null && (Version is null || Version == record.Former?.Version))
            {
                FormerState? former = record.Former is { } state ? Show(state, showsValues, valueKey, keys) : null;
                records.Add(record with { Time = TimeOf(time), Former = former });
            }
        }

        return new KeyHistory(index.Key, TimeOf(since), ValuesHidden: showsValues ? null : true, records);
    }

    private FormerState Show(FormerState former, bool showsValue, string? valueKey, KeySpace keys)
    {
        bool isStored = former.Value is not null || (valueKey is not null && keys.Find(valueKey) is not null);
        bool isKept = showsValue && isStored && !(former.ExpiresAt <= keys.Now.UtcDateTime);
        bool isInline = isKept && (former.Size <= MaxInlineBytes || Version is not null);
        return former with { Value = isInline ? former.Value ?? keys.ValueOf(valueKey!) : null, Kept = isKept };
    }
}
