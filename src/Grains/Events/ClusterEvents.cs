using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.Grains.Events;

/// <summary>
/// Shares the events of all nodes. A node sends its new events to the others. It also asks the others for events after
/// its start and when somebody reads the events, because what was sent may be lost. Thread-safe.
/// </summary>
internal sealed partial class ClusterEvents : BackgroundService, IClusterEvents
{
    // The minimum time between two rounds of questions to the other nodes.
    private static readonly TimeSpan ReadPeriod = TimeSpan.FromSeconds(1);

    // The minimum time between two calls to each node with new events.
    private static readonly TimeSpan SendPeriod = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromMilliseconds(500);

    private readonly EventLog _log;
    private readonly IGrainFactory _grains;
    private readonly ClusterMembers _members;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly SharedResult<bool> _others; // whether all other nodes replied

    // The last page of each node, without its events.
    private readonly ConcurrentDictionary<string, EventPage> _read = new(StringComparer.Ordinal);
    private EventPage _sent = EventPage.None; // one caller at a time

    /// <param name="log">The events that this node knows.</param>
    /// <param name="grains">Reaches the other nodes.</param>
    /// <param name="members">The live nodes.</param>
    /// <param name="time">The clock.</param>
    /// <param name="logger">The log.</param>
    /// <param name="meters">Creates the meter. Without it there are no metrics.</param>
    public ClusterEvents(
        EventLog log,
        IGrainFactory grains,
        ClusterMembers members,
        TimeProvider time,
        ILogger<ClusterEvents> logger,
        IMeterFactory? meters = null
    )
    {
        (_log, _grains, _members, _time, _logger) = (log, grains, members, time, logger);

        // Not on the scheduler of the grain that asks.
        _others = new SharedResult<bool>(() => Task.Run(ReadOthersAsync), ReadPeriod, time);
        KeyValuePair<string, object?> node = NodeMeters.TagOf(log.Node);
        meters
            ?.CreateFor(log.Node, "Diststore.Events")
            .CreateObservableGauge<double>(
                "diststore.backup.last_time",
                () =>
                    log.LatestOf(EventRecorder.Backup) is { } last
                        ? [new(last.ToUnixTimeMilliseconds() / 1000.0, node)]
                        : [],
                "s",
                "When the last complete backup was sent, as Unix time."
            );
    }

    private IEnumerable<string> Others => _members.Current.Names.Where(name => name != _members.Current.Self);

    /// <inheritdoc/>
    public async ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default)
    {
        await _others.GetAsync().WaitAsync(cancellationToken);
        return new EventList(_members.Current.Self, _log.Latest(limit));
    }

    /// <inheritdoc/>
    public ValueTask ReportAsync(OperatorRequest request)
    {
        _log.Recorder.Requested(request);
        return ValueTask.CompletedTask;
    }

    /// <summary>Stops, and sends the last events first.</summary>
    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await base.StopAsync(cancellationToken);
        if (!cancellationToken.IsCancellationRequested)
        {
            await SendAsync();
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        Task.WhenAll(ReadAllAsync(stoppingToken), SendAllAsync(stoppingToken));

    // A node that has restarted knows the former events when every other node has replied once.
    private async Task ReadAllAsync(CancellationToken stopping)
    {
        while (!await _others.GetAsync())
        {
            await Task.Delay(ReadPeriod, _time, stopping);
        }
    }

    private async Task SendAllAsync(CancellationToken stopping)
    {
        while (true)
        {
            Task next = _log.NextRecorded;
            await SendAsync();
            await Task.Delay(SendPeriod, _time, stopping);
            await next.WaitAsync(stopping);
        }
    }

    private async Task<bool> ReadOthersAsync()
    {
        string[] others = [.. Others];
        foreach (string gone in _read.Keys.Except(others))
        {
            _read.TryRemove(gone, out _);
        }

        bool[] replies = await Task.WhenAll(others.Select(node => TryCallAsync(node, peer => ReadAsync(node, peer))));
        return !replies.Contains(false);
    }

    private async Task ReadAsync(string node, IPeerGrain peer)
    {
        EventPage known = _read.GetValueOrDefault(node, EventPage.None);
        EventPage page = await peer.ReadEventsAsync(known.Log, known.Through);
        EventDraft.Check(page.Events);
        _log.Add(page.Events);
        _read[node] = page with { Events = [] };
    }

    private async Task SendAsync()
    {
        EventPage page = _log.Read(_sent.Log, _sent.Through, onlyToSend: true);
        _sent = page with { Events = [] };
        if (page.Events.Length > 0)
        {
            await Task.WhenAll(Others.Select(node => TryCallAsync(node, peer => peer.AddEventsAsync(page.Events))));
        }
    }

    // Returns false if the node does not reply in time. A later round then reads what it has missed.
    private async Task<bool> TryCallAsync(string node, Func<IPeerGrain, Task> call)
    {
        try
        {
            await call(_grains.GetGrain<IPeerGrain>(node)).WaitAsync(ReplyTimeout, _time);
            return true;
        }
        catch (Exception exception)
        {
            LogCallFailed(node, exception.Message);
            return false;
        }
    }

    [LoggerMessage(2070, LogLevel.Debug, "Sharing events with {Node} failed: {Reason}")]
    private partial void LogCallFailed(string node, string reason);
}
