using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Harness;

/// <summary>Records when each view was stored, and so which primary decided whether a value had expired.</summary>
internal sealed class SimViewLog(Pump pump, SimTime clocks, bool canLoseStores)
{
    private readonly List<(long At, MasterView View)> _views = [];
    private readonly List<Era> _eras = [new Era(long.MinValue, 0, Guid.Empty)];

    /// <summary>The eras in order. The first one has no start.</summary>
    public IReadOnlyList<Era> Eras => _eras;

    public Era Current => _eras[^1];

    public SimTime Time => clocks;

    /// <summary>Records a view. A view of another timeline starts a new era if the run can lose stores.</summary>
    /// <param name="view">The view.</param>
    /// <param name="survivors">Returns the surviving stores of a view's in-sync set.</param>
    public void Add(MasterView view, Func<MasterView, IEnumerable<MasterId>> survivors)
    {
        if (_views.Count > 0 && _views[^1].View is { } before && before.Timeline != view.Timeline && canLoseStores)
        {
            pump.Require(view.Epoch > before.Epoch, $"a new timeline reuses epochs: {before} -> {view}");
            pump.Require(
                !survivors(before).Any(),
                $"a new timeline started although a store in sync survived: {before} -> {view}"
            );
            _eras.Add(new Era(pump.Now, view.Epoch, view.Timeline));
        }

        _views.Add((pump.Now, view));
    }

    /// <summary>Records the content with which the first primary of a timeline starts.</summary>
    public void OnTimelineStarted(Guid timeline, MemoryStore content)
    {
        if (_eras.Find(era => era.Timeline == timeline) is { Content: null } era)
        {
            era.Content = SnapshotOf(content);
        }
    }

    public Era EraAt(long time) => _eras.FindLast(era => era.From <= time)!;

    /// <summary>
    /// Returns the clock that decides whether a version had expired at a virtual time. Returns null unless the
    /// primary that wrote it remained the primary until <paramref name="until"/> and its time did not jump.
    /// </summary>
    public PrimaryClock? FindPrimaryClock(LogPosition version, long time, long until)
    {
        int first = _views.FindIndex(entry => entry.View.Epoch == version.Epoch);
        if (first < 0)
        {
            return null;
        }

        (long since, MasterView view) = _views[first];
        bool remained = _views
            .Skip(first)
            .TakeWhile(entry => entry.At <= until)
            .All(entry => entry.View.Primary == view.Primary);
        return time >= since && remained ? clocks.Find(view.Primary, version, until) : null;
    }

    // Includes pending batches, because a new primary takes over its whole log.
    private static Dictionary<string, Entry> SnapshotOf(MemoryStore content)
    {
        KeyPage page = content
            .ScanAsync(new KeyScan(null, int.MaxValue, int.MaxValue, Tombstones: true))
            .AsTask()
            .Result;
        Dictionary<string, Entry> snapshot = page.Entries.ToDictionary(
            static entry => entry.Key,
            StringComparer.Ordinal
        );
        foreach (Entry entry in content.RestorePending())
        {
            snapshot[entry.Key] = entry;
        }

        return snapshot;
    }
}

/// <summary>The time span of one timeline. Acknowledged writes of an earlier timeline may be lost.</summary>
/// <param name="from">The virtual time at which the first view was stored.</param>
/// <param name="epoch">The first epoch of the timeline.</param>
/// <param name="timeline">The timeline id; empty for the first era.</param>
internal sealed class Era(long from, long epoch, Guid timeline)
{
    public long From => from;

    public Guid Timeline => timeline;

    /// <summary>The content of the first primary's store at the start, or null.</summary>
    public Dictionary<string, Entry>? Content { get; set; }

    public bool Contains(LogPosition version) => version.Epoch >= epoch;

    public Entry? InitialEntry(string key) => Content?.GetValueOrDefault(key);
}
