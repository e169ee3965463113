using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Watches all keys or some of them, through a random running node for each page. Versions must ascend, and only
/// matching keys may appear. At the end the watcher must have the same state as the masters.
/// </summary>
internal sealed class SimWatcher
{
    private readonly Pump _pump;
    private readonly SimViewLog _viewLog;
    private readonly ChangeFilter _filter;
    private readonly Dictionary<string, (EntryHeader Header, Entry? Entry)> _state = new(StringComparer.Ordinal);
    private readonly SimScheduler _scheduler;
    private readonly SimClock _clock;
    private readonly TimeSpan _pause;
    private ResumeToken _resumeToken;
    private bool _hasRelisted;
    private Era _passEra;

    public SimWatcher(Pump pump, SimViewLog viewLog, int number, ChangeFilter filter, TimeSpan pause)
    {
        _pause = pause;
        (_pump, _viewLog, _passEra, _filter) = (pump, viewLog, viewLog.Current, filter);
        _scheduler = new SimScheduler(pump, $"watcher-{number}", 200 + number);
        _clock = new SimClock(pump, _scheduler, 1, TimeSpan.Zero);
    }

    public int Seen { get; private set; }

    public LogPosition Position => _resumeToken.Position;

    /// <summary>Pages that advanced the watcher beyond their last entry.</summary>
    public int Skipped { get; private set; }

    public EntryHeader? Find(string key) =>
        _state.TryGetValue(key, out (EntryHeader Header, Entry? Entry) seen) && !seen.Header.IsTombstone
            ? seen.Header
            : null;

    /// <summary>
    /// Returns true if the watcher and the masters agree on a key. After a new listing, only the versions of expiring
    /// keys are comparable: a listing omits expired entries, and a read returns the remaining time.
    /// </summary>
    public bool AgreesOn(string key, Entry? expected, bool expires) =>
        !_filter.Matches(key)
        || (
            expires && _hasRelisted
                ? Find(key) is not { } seen || seen.Version == expected?.Version
                : HasSeen(key, expected)
        );

    private bool HasSeen(string key, Entry? expected) =>
        expected is null
            ? Find(key) is null
            : Equals(Find(key), EntryHeader.Of(expected))
                && (_filter.OmitsValues || expected.Equals(_state[key].Entry));

    public void Start(Func<List<Node>> runningNodes)
    {
        _scheduler.Post(async () =>
        {
            while (true)
            {
                await Task.Delay(_pause, _clock);
                if (runningNodes() is { Count: > 0 } nodes)
                {
                    _passEra = _resumeToken.IsStart ? _viewLog.Current : _passEra;
                    Task<Reply<ChangesResult>> read = nodes[_pump.Random.Next(nodes.Count)]
                        .ReadChangesAsync(new ChangesQuery(_resumeToken, TimeSpan.FromSeconds(1), _filter))
                        .AsTask();
                    if (await CompletesAsync(read))
                    {
                        await ProcessAsync(await read, nodes);
                    }
                }
            }
        });
    }

    // A request to a killed node never completes.
    private async Task<bool> CompletesAsync(Task request) =>
        await Task.WhenAny(request, Task.Delay(TimeSpan.FromSeconds(10), _clock)) == request;

    private async Task ProcessAsync(Reply<ChangesResult> reply, List<Node> nodes)
    {
        if (reply.Refusal?.Code == RefusalCode.Gone)
        {
            bool isPass = _resumeToken.IsStart || _resumeToken.SnapshotThrough != LogPosition.Zero;
            _pump.Require(
                !isPass || _passEra != _viewLog.Current,
                $"the first pass was interrupted at {_resumeToken}, but no tombstone was purged"
            );
            Task<(LogPosition Position, List<Entry> Entries)?> start = RelistAsync(
                nodes[_pump.Random.Next(nodes.Count)]
            );
            if (await CompletesAsync(start) && await start is { } listed)
            {
                (_resumeToken, _hasRelisted) = (listed.Position, true);
                _state.Clear();
                listed.Entries.ForEach(entry => _state[entry.Key] = (EntryHeader.Of(entry), entry));
            }
        }

        if (reply.Value is not { } changes)
        {
            return;
        }

        for (int i = 0; i < changes.Count; i++)
        {
            Entry? entry = changes.Headers is null ? changes.Entries[i] : null;
            EntryHeader header = changes.Headers?[i] ?? EntryHeader.Of(changes.Entries[i]);
            _pump.Require(
                header.Version > _resumeToken.Position,
                $"the watcher received {header.Version} after {_resumeToken}"
            );
            _pump.Require(
                _filter.Matches(header.Key) && _filter.OmitsValues == entry is null,
                $"the watcher of {_filter} received {header}"
            );
            _resumeToken = changes.TokenAt(header.Version);
            _state[header.Key] = (header, entry);
            Seen++;
        }

        if (changes.Through > _resumeToken.Position)
        {
            _resumeToken = changes.TokenAt(changes.Through);
            Skipped++;
        }
    }

    // Starts again as a client would: list the keys, then read each value, and watch from the position of the listing.
    // Returns null if a request fails; the next poll then returns "gone" again.
    private async Task<(LogPosition Position, List<Entry> Entries)?> RelistAsync(Node node)
    {
        Reply<ListResult> list = await node.ListAsync(new ListQuery(_filter.Text ?? "", null, ListQuery.MaxLimit));
        if (list.IsRefused)
        {
            return null;
        }

        var read = new List<Entry>();
        foreach (ListedKey key in list.Value!.Keys)
        {
            ReadResult result = await node.GetAsync(
                key.Key,
                new ReadOptions(MinSequence: list.Value!.Position.Sequence)
            );
            if (result.Entry is { } entry)
            {
                read.Add(entry);
            }
            else if (result.Outcome != ReadOutcome.NotFound)
            {
                return null;
            }
        }

        return (list.Value!.Position, read);
    }
}
