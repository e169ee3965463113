using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Entries;

/// <summary>A read of many keys. Only a strong read returns one consistent state.</summary>
/// <param name="Keys">The keys, at most <see cref="MaxKeys"/>. Duplicates are allowed.</param>
/// <param name="Options">The options. Only replicated entries are read.</param>
[GenerateSerializer, Immutable, Alias("diststore.multigetrequest")]
public sealed record MultiGetRequest([property: Id(0)] string[] Keys, [property: Id(1)] ReadOptions Options = default)
{
    /// <summary>The maximum number of keys.</summary>
    public const int MaxKeys = 1000;

    /// <summary>The maximum bytes of values in a result. The first entry is always included.</summary>
    public const int MaxValueBytes = 8 << 20;

    // The maximum of Entry.SizeBytes without the value, plus the longest media type.
    private const int MaxOverheadBytes = Entry.OverheadBytes + (2 * KeyRules.MaxBytes) + 256;

    /// <summary>Returns a size of entries that is certain to include this many bytes of values.</summary>
    internal long EntryBytes(long valueBytes) => valueBytes + ((long)Keys.Length * MaxOverheadBytes);
}

/// <summary>The result of a <see cref="MultiGetRequest"/>.</summary>
/// <param name="Read">
/// The common outcome, without an entry. <see cref="ReadOutcome.Found"/> means that each key was found or does not
/// exist. The age is that of the oldest data.
/// </param>
/// <param name="Entries">The entries of the first keys, in order; <see langword="null"/> for missing keys.</param>
/// <param name="Next">The index of the first key that did not fit into the result, if any.</param>
public sealed record MultiGetResult(ReadResult Read, IReadOnlyList<Entry?> Entries, int? Next)
{
    /// <summary>Creates the result of a failed read.</summary>
    public static MultiGetResult Failed(in ReadResult failure) =>
        new(failure with { Entry = null, RemainingTimeToLive = null, Origin = null }, [], null);

    /// <summary>Returns how many of the first entries fit into a limit for their values; at least one.</summary>
    internal static int Fit(IEnumerable<Entry?> entries, long valueBytes)
    {
        long bytes = 0;
        return entries.TakeWhile((entry, i) => (bytes += entry?.Value?.Length ?? 0) <= valueBytes || i == 0).Count();
    }

    /// <summary>Creates the result of a strong read.</summary>
    /// <param name="reply">The first response of the primary, if there was one.</param>
    /// <param name="entries">The entries of all its responses; <see langword="null"/> if one is missing.</param>
    /// <param name="name">The name of the process that answers the caller.</param>
    /// <param name="keys">The number of requested keys.</param>
    /// <param name="elapsed">The time since the request was sent.</param>
    /// <param name="availability">Has the reason if the primary did not answer.</param>
    internal static MultiGetResult Of(
        SnapshotReply? reply,
        IReadOnlyList<Entry?>? entries,
        string name,
        int keys,
        TimeSpan elapsed,
        Availability availability
    ) =>
        reply?.Status switch
        {
            SnapshotStatus.Read when entries is not null => new MultiGetResult(
                new ReadResult(
                    ReadOutcome.Found,
                    null,
                    name,
                    Age: FreshnessTimestamp.Sum(reply.Age, elapsed),
                    Forwarding: Forwarding.Request
                ),
                entries,
                entries.Count < keys ? entries.Count : null
            ),
            SnapshotStatus.Busy => Failed(
                new ReadResult(
                    ReadOutcome.Busy,
                    null,
                    name,
                    "too many strong multi-key reads are in progress; try again later"
                )
            ),
            SnapshotStatus.WritesPending => Failed(
                new ReadResult(
                    ReadOutcome.Unavailable,
                    null,
                    name,
                    "some of these keys have expired, but their deletes are pending; try again"
                )
            ),
            _ => Failed(
                new ReadResult(
                    ReadOutcome.Unavailable,
                    null,
                    name,
                    $"the current values of these keys are unknown: {availability.NoAnswerReason}"
                )
            ),
        };

    /// <summary>Creates the result from reads of single keys. It fails if one of them failed.</summary>
    internal static MultiGetResult Of(IReadOnlyList<ReadResult> results, string name, int keys)
    {
        ReadResult[] included =
        [
            .. results.Take(Fit(results.Select(static result => result.Entry), MultiGetRequest.MaxValueBytes)),
        ];
        int failed = Array.FindIndex(included, static result => !IsKnown(result));
        if (failed >= 0)
        {
            return Failed(
                included[failed] with
                {
                    Detail = $"keys[{failed}]: {included[failed].Detail ?? "no master answers"}",
                }
            );
        }

        if (included.Length == 0)
        {
            return new MultiGetResult(new ReadResult(ReadOutcome.Found, null, name, Age: TimeSpan.MaxValue), [], null);
        }

        // If a node was called, report that node.
        int called = Array.FindIndex(included, result => result.Node != name || result.Forwarding != Forwarding.None);
        ReadResult[] fetched = [.. included.Where(static result => result.Forwarding != Forwarding.None)];
        return new MultiGetResult(
            included[Math.Max(called, 0)] with
            {
                Outcome = ReadOutcome.Found,
                Entry = null,
                Detail = null,
                Age = included.Max(static result => result.Age),
                Forwarding = fetched.Length > 0 ? fetched[0].Forwarding : Forwarding.None,
                IsStored = fetched.Length > 0 && fetched.All(static result => result.IsStored),
                Origin = null,
                RemainingTimeToLive = null,
            },
            [.. included.Select(static result => result.Entry)],
            included.Length < keys ? included.Length : null
        );
    }

    /// <summary>Returns whether a key was found or does not exist.</summary>
    internal static bool IsKnown(in ReadResult result) => result.Outcome is ReadOutcome.Found or ReadOutcome.NotFound;
}
