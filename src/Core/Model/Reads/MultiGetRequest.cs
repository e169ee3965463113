using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Reads;

/// <summary>A read of many keys. Only a strong read returns one consistent state.</summary>
/// <param name="Keys">The keys, at most <see cref="MaxKeys"/>. Duplicates are allowed.</param>
/// <param name="Options">The options. Only replicated entries are read.</param>
[GenerateSerializer, Immutable, Alias("diststore.multigetrequest")]
public sealed record MultiGetRequest([property: Id(0)] string[] Keys, [property: Id(1)] ReadOptions Options = default)
{
    /// <summary>The maximum number of keys.</summary>
    public const int MaxKeys = 1000;

    /// <summary>
    /// The maximum total size of the values in a result, in bytes. The first entry is always included.
    /// </summary>
    public const int MaxValueBytes = 8 << 20;

    private const int MaxMediaTypeBytes = 256;

    /// <summary>
    /// Converts a limit for the total size of the values into a limit for the total size of the whole entries. The
    /// conversion adds the largest possible overhead for each key.
    /// </summary>
    internal long EntryBytesFor(long valueBytes) =>
        valueBytes + Keys.Sum(static key => Entry.SizeOfKey(key) + MaxMediaTypeBytes);
}

/// <summary>The result of a <see cref="MultiGetRequest"/>.</summary>
/// <param name="Read">
/// The outcome of the request as a whole. <see cref="ReadResult.Entry"/> is always null here.
/// <see cref="ReadOutcome.Found"/> means that there is an answer for each key, even if some keys do not exist. The age
/// is that of the oldest data.
/// </param>
/// <param name="Entries">
/// The entries of the first keys, in order; <see langword="null"/> for a key that does not exist.
/// </param>
/// <param name="Next">The index of the first key that did not fit into the result, if any.</param>
public sealed record MultiGetResult(ReadResult Read, IReadOnlyList<Entry?> Entries, int? Next)
{
    /// <summary>Creates the result of a failed read.</summary>
    public static MultiGetResult Failed(in ReadResult failure) =>
        new(failure with { Entry = null, RemainingTimeToLive = null, Origin = null }, Entries: [], Next: null);

    /// <summary>
    /// Returns how many of the first entries have values that together fit into <paramref name="maxValueBytes"/>. The
    /// first entry is always included.
    /// </summary>
    internal static int CountThatFit(IEnumerable<Entry?> entries, long maxValueBytes)
    {
        long bytes = 0;
        int count = 0;
        foreach (Entry? entry in entries)
        {
            bytes += entry?.Value?.Length ?? 0;
            if (bytes > maxValueBytes && count > 0)
            {
                break;
            }

            count++;
        }

        return count;
    }

    /// <summary>Creates the result of a successful strong read of <paramref name="keyCount"/> keys.</summary>
    internal static MultiGetResult OfSnapshot(Entry?[] entries, string name, int keyCount)
    {
        var read = new ReadResult(ReadOutcome.Found, Entry: null, name, ForwardReason: ForwardReason.Request);
        int? next = entries.Length < keyCount ? entries.Length : null;
        return new MultiGetResult(read, entries, next);
    }

    /// <summary>Creates the result of a strong read.</summary>
    internal static MultiGetResult Of(Reply<Entry?[]> reply, int keyCount)
    {
        if (!reply.IsRefused)
        {
            return OfSnapshot(reply.Value, reply.Node, keyCount);
        }

        Refusal refusal = reply.Refusal;
        ReadOutcome outcome = refusal.Code == RefusalCode.Busy ? ReadOutcome.Busy : ReadOutcome.Unavailable;
        string preface =
            refusal.Code == RefusalCode.Unavailable ? "the current values of these keys are unknown: " : "";
        return Failed(new ReadResult(outcome, Entry: null, reply.Node, preface + refusal.Text));
    }

    /// <summary>
    /// Creates the result from reads of single keys. The result is a failure if one of these reads failed.
    /// <paramref name="name"/> is the name of the process that answers the caller.
    /// </summary>
    internal static MultiGetResult Of(IReadOnlyList<ReadResult> results, string name, int keyCount)
    {
        int count = CountThatFit(results.Select(static result => result.Entry), MultiGetRequest.MaxValueBytes);
        ReadResult[] included = [.. results.Take(count)];
        int failedIndex = Array.FindIndex(included, static result => !IsKnown(result));
        if (failedIndex >= 0)
        {
            ReadResult failure = included[failedIndex];
            string reason = failure.Detail ?? "no master answers";
            return Failed(failure with { Detail = $"keys[{failedIndex}]: {reason}" });
        }

        if (included.Length == 0)
        {
            // No data was read. TimeSpan.MaxValue stands for an unknown age.
            var empty = new ReadResult(ReadOutcome.Found, Entry: null, name, Age: TimeSpan.MaxValue);
            return new MultiGetResult(empty, Entries: [], Next: null);
        }

        Entry?[] entries = [.. included.Select(static result => result.Entry)];
        int? next = included.Length < keyCount ? included.Length : null;
        return new MultiGetResult(Combine(included, name), entries, next);
    }

    /// <summary>Returns whether a read has a definite answer: the key was found, or it does not exist.</summary>
    public static bool IsKnown(in ReadResult result) => result.Outcome is ReadOutcome.Found or ReadOutcome.NotFound;

    // Returns the common outcome of successful reads. If any read called another node, the outcome names that node.
    private static ReadResult Combine(ReadResult[] results, string name)
    {
        int remoteIndex = Array.FindIndex(results, result => !result.IsHitAt(name));
        ReadResult reported = remoteIndex >= 0 ? results[remoteIndex] : results[0];
        ReadResult[] fetched = [.. results.Where(static result => result.ForwardReason != ForwardReason.None)];
        return reported with
        {
            Outcome = ReadOutcome.Found,
            Entry = null,
            Detail = null,
            Age = results.Max(static result => result.Age),
            ForwardReason = fetched.Length > 0 ? fetched[0].ForwardReason : ForwardReason.None,
            IsStored = fetched.Length > 0 && fetched.All(static result => result.IsStored),
            Origin = null,
            RemainingTimeToLive = null,
        };
    }
}
