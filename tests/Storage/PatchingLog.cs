using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests;

/// <summary>Makes the batches that a secondary receives. Each write adds a byte, and so patches a long value.</summary>
internal sealed class PatchingLog
{
    private readonly Dictionary<string, Entry> _entries = [];
    private readonly Random _random = new(1);

    public long Epoch { get; set; } = 1;

    public LogPosition Last { get; private set; }

    /// <summary>The last entry of each key, in key order.</summary>
    public Entry[] Entries => [.. _entries.Values.OrderBy(static entry => entry.Key, KeyOrder.Instance)];

    /// <summary>Returns all entries of a store, with its tombstones.</summary>
    public static async Task<Entry[]> ReadAllAsync(IStore store) =>
        [.. (await store.ScanAsync(new KeyScan(null, int.MaxValue, int.MaxValue, Tombstones: true))).Entries];

    /// <summary>
    /// Returns the next batch. A key such as <c>a:600</c> begins with so many random bytes. A minus before a key deletes it.
    /// </summary>
    public Batch Next(params IEnumerable<string> keys)
    {
        LogPosition before = Last;
        LoggedEntry[] entries = [.. keys.Select(Write)];
        return new Batch(before, [.. entries], DateTimeOffset.UnixEpoch);
    }

    private LoggedEntry Write(string name)
    {
        string key = name.TrimStart('-');
        Entry? former = _entries.GetValueOrDefault(key);
        byte[]? value = name == key ? [.. former?.Value ?? FirstValue(key), (byte)Last.Sequence] : null;
        Last = new LogPosition(Epoch, Last.Sequence + 1);
        _entries[key] = new Entry(key, value, Format: default, Last);
        return LoggedEntry.Replacing(KeyState.Of(former), _entries[key]).AsReceived();
    }

    private byte[] FirstValue(string key)
    {
        byte[] value = new byte[key.Split(':') is [_, var length] ? int.Parse(length) : 0];
        _random.NextBytes(value);
        return value;
    }
}
