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
/// Shares the events of all nodes. A node sends its new events to the others. A sent event may be lost, so a node also
/// asks the others for their events: after the node has started, and whenever a client reads the events. Thread-safe.
/// </summary>
internal sealed partial class ClusterEvents : BackgroundService, IClusterEvents
{
    // The minimum time between two reads of the other nodes' events.
    private static readonly TimeSpan ReadPeriod = TimeSpan.FromSeconds(1);

    // The minimum time between two messages with new events.
    private static readonly TimeSpan SendPeriod = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromMilliseconds(500);

    private readonly EventLog _eventLog;
    private readonly IGrainFactory _grains;
    private readonly ClusterMembers _members;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly SharedResult<bool> _sharedReadOfOthers; // the result is true if all other nodes replied

    // The last page that was read from each node, without its events. The next read continues after it.
    private readonly ConcurrentDictionary<string, EventPage> _lastPageByNode = new();

    // The last page that this node has sent, without its events. This field needs no lock, because StopAsync sends only
    // after the send loop has ended.
    private EventPage _lastSentPage = EventPage.None;

    public ClusterEvents(
        EventLog log,
        IGrainFactory grains,
        ClusterMembers members,
        TimeProvider time,
        ILogger<ClusterEvents> logger,
        IMeterFactory? meters = null
    )
    {
        _eventLog = log;
        _grains = grains;
        _members = members;
        _time = time;
        _logger = logger;
        _sharedReadOfOthers = new SharedResult<bool>(ReadOthersAsync, ReadPeriod, time);
        Meter? meter = meters?.CreateFor(log.Node, "Diststore.Events");
        meter?.CreateObservableGauge<double>(
            "diststore.backup.last_time",
            MeasureLastBackup,
            unit: "s",
            "When the last backup was stored, as Unix time."
        );
    }

    private DateTimeOffset? LastBackup => _eventLog.LatestTimeOf(EventRecorder.BackupKind);

    private IEnumerable<string> Others => _members.Current.Names.Where(name => name != _members.Current.Self);

    public async ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default)
    {
        await _sharedReadOfOthers.GetAsync().WaitAsync(cancellationToken);
        return new EventList(_members.Current.Self, _eventLog.Latest(limit), LastBackup);
    }

    public ValueTask<bool> ReportAsync(OperatorRequest request)
    {
        _eventLog.Recorder.Requested(request);
        return new(true);
    }

    /// <summary>Stops the background work, and then sends the remaining events.</summary>
    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await base.StopAsync(cancellationToken);
        if (!cancellationToken.IsCancellationRequested)
        {
            await SendNewEventsAsync();
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        Task.WhenAll(ReadUntilAllReplyAsync(stoppingToken), RunSendLoopAsync(stoppingToken));

    private IEnumerable<Measurement<double>> MeasureLastBackup()
    {
        if (LastBackup is not { } last)
        {
            return [];
        }

        double unixSeconds = last.ToUnixTimeMilliseconds() / 1000.0;
        return [new Measurement<double>(unixSeconds, NodeMeters.TagOf(_eventLog.Node))];
    }

    // Events are kept only in memory. After a restart, this node knows the earlier events again once all other nodes
    // have replied to one read.
    private async Task ReadUntilAllReplyAsync(CancellationToken stopping)
    {
        while (!await _sharedReadOfOthers.GetAsync())
        {
            await Task.Delay(ReadPeriod, _time, stopping);
        }
    }

    private async Task RunSendLoopAsync(CancellationToken stopping)
    {
        while (true)
        {
            // NextRecorded is read first. Otherwise the loop would miss an event that is recorded while it sends or
            // pauses.
            Task next = _eventLog.NextRecorded;
            await SendNewEventsAsync();
            await Task.Delay(SendPeriod, _time, stopping);
            await next.WaitAsync(stopping);
        }
    }

    private async Task<bool> ReadOthersAsync()
    {
        string[] others = [.. Others];
        foreach (string gone in _lastPageByNode.Keys.Except(others))
        {
            _lastPageByNode.TryRemove(gone, out _);
        }

        bool[] replies = await Task.WhenAll(others.Select(node => TryCallAsync(node, peer => ReadAsync(node, peer))));
        return !replies.Contains(false);
    }

    private async Task ReadAsync(string node, IMonitorGrain peer)
    {
        EventPage known = _lastPageByNode.GetValueOrDefault(node, EventPage.None);
        EventPage page = await peer.ReadEventsAsync(known.Log, known.Through);
        EventDraft.Validate(page.Events);
        _eventLog.Add(page.Events);
        _lastPageByNode[node] = page with { Events = [] };
    }

    private async Task SendNewEventsAsync()
    {
        EventPage page = _eventLog.Read(_lastSentPage.Log, _lastSentPage.Through, onlyToSend: true);
        _lastSentPage = page with { Events = [] };
        if (page.Events.Length > 0)
        {
            await Task.WhenAll(Others.Select(node => TryCallAsync(node, peer => peer.AddEventsAsync(page.Events))));
        }
    }

    // Returns false if the node does not reply in time. A node that misses an event fetches it with its next read.
    private async Task<bool> TryCallAsync(string node, Func<IMonitorGrain, Task> call)
    {
        try
        {
            await call(_grains.GetGrain<IMonitorGrain>(node)).WaitAsync(ReplyTimeout, _time);
            return true;
        }
        catch (Exception exception)
        {
            LogCallFailed(node, ExceptionText.ReasonOf(exception));
            return false;
        }
    }

    [LoggerMessage(2070, LogLevel.Debug, "Sharing events with {Node} failed: {Reason}")]
    private partial void LogCallFailed(string node, string reason);
}
