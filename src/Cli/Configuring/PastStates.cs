using System.Globalization;
using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Configuring;

/// <summary>
/// Finds the former states of keys in their histories. A state is null for an absent key. The methods never guess, but
/// throw a <see cref="CommandFailedException"/>.
/// </summary>
/// <param name="history">The histories.</param>
/// <param name="current">The entries that exist.</param>
internal sealed class PastStates(HistoryResponse history, Dictionary<string, DiststoreEntry> current)
{
    private const int MaxKeyBytes = 8000; // a longer key has no history

    private static readonly TimeSpan MaxTimeAhead = TimeSpan.FromSeconds(2);

    /// <summary>Returns the states at a time, of the keys that have changed since.</summary>
    public Dictionary<string, EntryBody?> AtTime(string text)
    {
        DateTimeOffset time = ParseTime(text);
        return Before(
            key => key.Records.LastOrDefault(record => record.Time > time),
            time,
            key => key.CompleteSince > time
        );
    }

    /// <summary>
    /// Returns the states before some deployments, of the keys that these have changed. Refuses if another write has
    /// changed such a key since. Reports the other keys that have changed since, and stay.
    /// </summary>
    public Dictionary<string, EntryBody?> BeforeDeployments(UndoneDeployments undone, Terminal terminal)
    {
        List<string> conflicts = [];
        List<string> others = [];
        foreach (KeyHistoryBody key in history.Keys)
        {
            int newest = Array.FindIndex(key.Records, undone.HasMade);
            if (newest > 0 && !IsCurrent(key.Key, key.Records[newest - 1].Former))
            {
                conflicts.Add(key.Key);
            }
            else if (newest < 0 && key.Records is [var last, ..] && undone.Precedes(last))
            {
                others.Add(key.Key);
            }
        }

        if (conflicts is not [])
        {
            throw Refusal(
                $"these keys were changed by hand since, which only --to with a time overwrites: {EscapedText.OfSome(conflicts)}"
            );
        }

        // A key whose history is complete only from the deployment's own time on may have lost its record, unless all
        // records are found. So a busy key that no deployment has changed refuses nothing.
        bool hasAll = history.Keys.Sum(key => key.Records.LongCount(undone.HasMade)) == undone.Changes;
        Dictionary<string, EntryBody?> states = Before(
            key => key.Records.LastOrDefault(undone.HasMade),
            undone.Time,
            key =>
                key.CompleteSince >= undone.Time
                && key.CompleteSince > history.CompleteSince
                && (!hasAll || key.Records.Any(undone.HasMade))
        );
        if (others is not [])
        {
            terminal.Report($"these keys were changed by other writes since, and stay: {EscapedText.OfSome(others)}");
        }

        return states;
    }

    /// <summary>Returns the state of a key at a version, or before its last change.</summary>
    public Dictionary<string, EntryBody?> AtVersion(string key, string? version)
    {
        if (version is not null && version == current.GetValueOrDefault(key)?.Version?.ToString())
        {
            return [];
        }

        // The newest record comes first. Changes without a record may have followed the older ones.
        KeyHistoryBody? own = history.Keys.SingleOrDefault();
        RecordBody[] records = own?.Records ?? [];
        int complete = history.CompleteSince is null ? 0 : records.Count(record => record.Time >= own!.CompleteSince);
        int index = Array.FindIndex(records, 0, complete, record => version is null || record.Version == version);
        if (index == 0 && version is not null)
        {
            return []; // later writes have changed at most the expiry
        }

        RecordBody? next = version is null
            ? records.ElementAtOrDefault(index)
            : Array.Find(records, record => record.Former?.Version == version) ?? records.ElementAtOrDefault(index - 1);
        string? problem = next switch
        {
            null when history.CompleteSince is null => HistoryOptions.NotCovered,
            null => $"the history does not have {(version is null ? "the last change" : "this version")} of the key",
            { Former: { } former } when HasExpired(former) => "that value has expired",
            { Former.Kept: false } when own!.ValuesHidden => throw Forbidden(key),
            { Former.Kept: false } => "that value was not kept, because it was too long or room was short",
            _ => null,
        };
        return problem is null ? new() { [key] = StateOf(next!.Former) } : throw Refusal(problem);
    }

    /// <summary>Returns the entries of these states, and fetches the long values.</summary>
    public static async Task<Dictionary<string, FileEntry?>> LoadAsync(
        Dictionary<string, EntryBody?> states,
        DiststoreClient client,
        CancellationToken cancellationToken
    )
    {
        Dictionary<string, FileEntry?> entries = [];
        foreach ((string key, EntryBody? state) in states)
        {
            EntryBody? whole = state is null
                ? null
                : await client.Histories.WithValueAsync(key, state, cancellationToken);
            if (whole is { Value: null })
            {
                throw Refusal($"the former value of {EscapedText.Of(key)} has just left the history");
            }

            entries[key] = whole is null ? null : new(key, whole.Value, whole.ContentType, whole.ExpiresAt);
        }

        return entries;
    }

    public static CommandFailedException Refusal(string reason) =>
        new(ExitCode.Negative, $"nothing was changed: {reason}");

    private static CommandFailedException Forbidden(string key) =>
        new(
            ExitCode.Refused,
            $"nothing was changed: a rollback and former values need the right to write {EscapedText.Of(key)}"
        );

    // Returns the state before each key's record, which is null for a key that stays.
    private Dictionary<string, EntryBody?> Before(
        Func<KeyHistoryBody, RecordBody?> findRecord,
        DateTimeOffset time,
        Func<KeyHistoryBody, bool> hasGap
    )
    {
        DateTimeOffset since = history.CompleteSince ?? throw Refusal(HistoryOptions.NotCovered);
        if (since > time)
        {
            string cause =
                since == history.TimeJumpedAt
                    ? ", when the cluster's time was corrected; use 'rollback KEY --to VERSION' for earlier states"
                    : "";
            throw Refusal($"the history of these keys reaches back only to {Rfc3339.Format(since)}{cause}");
        }

        // The primary records a jump of its time within a second or two.
        if (history.Keys.Exists(key => key.Records.Any(record => record.Time > history.Now + MaxTimeAhead)))
        {
            throw Refusal("some changes have a time in the future, because a clock was corrected just now; try again");
        }

        Dictionary<string, EntryBody?> states = [];
        List<string> unknown = [.. current.Keys.Where(static key => Encoding.UTF8.GetByteCount(key) > MaxKeyBytes)];
        foreach (KeyHistoryBody key in history.Keys)
        {
            RecordBody? next = findRecord(key);
            bool lacksValue = next?.Former is { Kept: false } former && !HasExpired(former);
            if (lacksValue && key.ValuesHidden)
            {
                throw Forbidden(key.Key);
            }

            if (lacksValue || hasGap(key))
            {
                unknown.Add(key.Key);
            }
            else if (next is not null)
            {
                states[key.Key] = StateOf(next.Former);
            }
        }

        string names = EscapedText.OfSome(unknown);
        return unknown is []
            ? states
            : throw Refusal($"the history does not have that state of {unknown.Count} keys: {names}");
    }

    // True if a change by hand was taken back. A long value is not at hand, and so counts as different.
    private bool IsCurrent(string key, EntryBody? state) =>
        state is null or { Value: not null }
        && !new KeyChange(
            key,
            current.GetValueOrDefault(key),
            state is null ? null : new(key, state.Value, state.ContentType, state.ExpiresAt)
        ).Differs;

    private bool HasExpired(EntryBody former) => former.ExpiresAt <= history.Now;

    private EntryBody? StateOf(EntryBody? former) => former is null || HasExpired(former) ? null : former;

    // A duration counts from the cluster's time, because this machine's clock may be wrong.
    private DateTimeOffset ParseTime(string text)
    {
        if (!text.Contains(':') && !text.Contains('-'))
        {
            // A bare number may be the end of a version.
            return text is [.., >= '0' and <= '9']
                ? throw new UsageException(
                    $"'{text}' is not a time, such as 10m, or a version or a deployment's id from 'history', such as 3-1042"
                )
                : history.Now - Durations.Parse(text);
        }

        bool isValid = DateTime.TryParse(
            text,
            CultureInfo.InvariantCulture,
            DateTimeStyles.RoundtripKind,
            out DateTime time
        );
        return isValid && time.Kind != DateTimeKind.Unspecified && time <= history.Now
            ? time
            : throw new UsageException(
                $"'{text}' is not a past time with its zone, such as {Rfc3339.Format(history.Now)}"
            );
    }
}
