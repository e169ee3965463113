using System.Buffers;
using System.Text;
using System.Text.Json;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>A change of a key that has a history.</summary>
/// <param name="Entry">The new entry, with its version.</param>
/// <param name="Former">The state that it replaces. Its value may not be loaded.</param>
/// <param name="Writer">See <see cref="Command.Writer"/>.</param>
internal sealed record Replacement(Entry Entry, KeyState Former, string? Writer);

/// <summary>
/// Adds the records of the history to an evaluated batch, so that they are stored with its changes or not at all. It
/// never refuses a write: a record can omit the former value. Node scheduler only.
/// </summary>
internal sealed class HistoryRecorder(NodeContext context)
{
    /// <summary>The writer of an eviction. A token's name never begins like this.</summary>
    public const string Eviction = "#eviction";

    private const int MaxValueBytes = 64 << 10;
    private const int MaxWriterLength = 64;

    // Only a single command with more keys than a usual batch can replace more.
    private const long MaxBatchBytes = (long)BatchPlanner.MaxEntries * MaxValueBytes;

    private readonly ArrayBufferWriter<byte> _record = new();
    private PrefixSet? _covered; // the prefixes of the applied HistoryCoverage, if they are known

    public async ValueTask RecordAsync(BatchBuilder batch, KeySpace keys)
    {
        long now = keys.Now.ToUnixTimeMilliseconds();
        if (batch.HistoryKeys != _covered && !batch.IsEmpty)
        {
            await CoverAsync(batch, since: keys.FirstPosition.Sequence == 1 ? 0 : now);
        }

        if (batch.Replacements.Count == 0)
        {
            return;
        }

        // Records must not fill the store, or a delete could block other writes.
        long quota = context.ClusterSettings.DataMaxBytes;
        long room = keys.IsStoreFull ? 0 : (quota > 0 ? quota : long.MaxValue) - context.State.LiveBytes;
        Dictionary<string, KeyState> loaded = [];
        List<(Replacement, bool)> changes = await LoadAsync(batch.Replacements, keys, room, loaded);
        Dictionary<string, HistoryIndex> indexes = [];
        foreach (((Entry entry, KeyState state, string? writer), bool keepsValue) in changes)
        {
            EntryHeader? former = state.Live;
            byte[]? value = state.Value ?? loaded.GetValueOrDefault(entry.Key).Value;
            if (former is null ? entry.IsTombstone : IsUnchanged(entry, former, value, keys.Now))
            {
                continue;
            }

            string indexKey = HistoryIndex.KeyOf(entry.Key);
            HistoryIndex index = indexes.GetValueOrDefault(indexKey)
                ?? HistoryIndex.Decode(entry.Key, keys.Stored.GetValueOrDefault(indexKey).Value);

            // The cluster's time can go back a little in a failover.
            long time = Math.Max(now, index.Times.LastOrDefault());
            byte[] record = Encode(entry, former, keepsValue ? value : null, writer, time);
            bool needsRoom = record.Length >= room || writer == Eviction;
            bool freesNothing = needsRoom && entry.IsTombstone && former!.ValueBytes <= 2 * record.Length;
            if (former?.Format.Type > 0 || freesNothing)
            {
                indexes[indexKey] = index with { CompleteSince = time };
                continue;
            }

            room -= record.Length;
            batch.AddSystemKey(index.RecordKeyOf(index.Next), record);
            indexes[indexKey] = index.Add(time);
        }

        foreach ((string indexKey, HistoryIndex index) in indexes)
        {
            batch.AddSystemKey(indexKey, index.Encode(), index.DueAt);
        }
    }

    // A renewal of the expiry is no change. A first expiry is one, because a rollback must restore a permanent key.
    private static bool IsUnchanged(Entry entry, EntryHeader former, byte[]? value, DateTimeOffset now) =>
        (entry.Value, value) is ({ } next, { } old)
        && former.Format is { Type: 0 }
        && former.Format == entry.Format
        && (former.ExpiresAt is null) == (entry.ExpiresAt is null)
        && !former.HasExpired(now)
        && old.SequenceEqual(next);

    private async Task CoverAsync(BatchBuilder batch, long since)
    {
        var coverage = new HistoryCoverage((await context.Store.ReadAsync(SystemKeys.HistoryCoverage))?.Value);
        _covered = coverage.Keys;
        if (_covered != batch.HistoryKeys)
        {
            _covered = null; // this batch may never be applied
            batch.AddSystemKey(SystemKeys.HistoryCoverage, coverage.ChangeTo(batch.HistoryKeys, since));
        }
    }

    // Reads the indexes, and the former values to keep or to compare. The store still has those, because the batch is
    // not applied. Returns each change, and whether its record keeps the value.
    private async ValueTask<List<(Replacement, bool)>> LoadAsync(
        List<Replacement> replacements,
        KeySpace keys,
        long room,
        Dictionary<string, KeyState> values
    )
    {
        List<(Replacement, bool)> changes = [];
        List<string> valueKeys = [];
        HashSet<string> indexKeys = [];
        long keptBytes = 0;
        foreach (Replacement change in replacements)
        {
            string key = change.Entry.Key;
            if (Encoding.UTF8.GetByteCount(key) > HistoryIndex.MaxKeyBytes)
            {
                continue;
            }

            int bytes = change.Former.Live?.ValueBytes ?? 0;
            bool hasRoom = keptBytes + bytes < Math.Min(room / 2, MaxBatchBytes); // half is for Base64 and the JSON
            bool keepsValue = hasRoom && change.Writer != Eviction && bytes <= MaxValueBytes;
            keptBytes += keepsValue ? bytes : 0;
            changes.Add((change, keepsValue));
            if (
                change.Former is { Live.Format.Type: 0, Value: null }
                && (keepsValue || bytes == change.Entry.Value?.Length)
            )
            {
                valueKeys.Add(key);
            }

            string indexKey = HistoryIndex.KeyOf(key);
            if (!keys.Stored.TryGetValue(indexKey, out KeyState index) || index is { Live: not null, Value: null })
            {
                indexKeys.Add(indexKey);
            }
        }

        await BatchPlanner.LoadAsync(context.Store, [.. valueKeys], values);
        await BatchPlanner.LoadAsync(context.Store, [.. indexKeys], keys.Stored);
        return changes;
    }

    // A record is stored as the JSON that the HTTP API shows.
    private byte[] Encode(Entry entry, EntryHeader? former, byte[]? value, string? writer, long time)
    {
        _record.ResetWrittenCount();
        using var json = new Utf8JsonWriter(_record);
        json.WriteStartObject();
        json.WriteString("time", DateTimeOffset.FromUnixTimeMilliseconds(time).UtcDateTime);
        json.WriteString("token", writer?[..Math.Min(writer.Length, MaxWriterLength)]);
        json.WriteString("version", entry.Version.ToString());
        json.WriteBoolean("deleted", entry.IsTombstone);
        if (former is not null)
        {
            json.WriteStartObject("former");
            json.WriteString("version", former.Version.ToString());
            json.WriteString("contentType", former.Format.ContentType ?? "application/octet-stream");
            json.WriteNumber("size", former.ValueBytes);
            if (former.ExpiresAt is { } expiresAt)
            {
                json.WriteString("expiresAt", expiresAt.UtcDateTime);
            }

            if (value is not null)
            {
                json.WriteBase64String("value", value);
            }

            json.WriteEndObject();
        }

        json.WriteEndObject();
        json.Flush();
        return [.. _record.WrittenSpan];
    }
}
