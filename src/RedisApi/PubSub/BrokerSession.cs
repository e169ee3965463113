using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.RedisApi.Cluster;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.PubSub;

/// <summary>
/// Polls the primary for the messages of all channels. The polls name a log position, so they go on at the next
/// primary. They also report the changes of this process's subscriber counts. Thread-safe, but only one loop may call
/// <see cref="PollAsync"/>.
/// </summary>
/// <param name="cluster">The cluster.</param>
/// <param name="id">The id of the session.</param>
/// <param name="reportAll">Calls <see cref="Report"/> for each name that has a subscriber.</param>
[SuppressMessage("Reliability", "CA1001", Justification = "A source without a timer needs no disposal.")]
internal sealed class BrokerSession(RedisCalls cluster, Guid id, Action reportAll)
{
    private const int MaxCountsPerPoll = 1000;

    private readonly Lock _lock = new();
    private readonly Dictionary<(SubscriptionKind, string), SubscriberCount> _unreported = []; // guarded by _lock
    private readonly TaskCompletionSource _opened = new();
    private TaskCompletionSource? _requestedCatchUp; // no poll has begun for it yet; guarded by _lock
    private CancellationTokenSource _interrupt = new(); // ends the wait for a poll that is not urgent; guarded by _lock
    private bool _hasEnded; // guarded by _lock

    // The polling loop only.
    private MessageRequest _next = new(MessageRequestKind.Poll, id);
    private TaskCompletionSource? _catchUp;

    /// <summary>Completes when the session has a position, or has ended.</summary>
    public Task Opened => _opened.Task;

    /// <summary>Lets a later poll report a count. <see cref="CatchUpAsync"/> starts that poll at once.</summary>
    public void Report(SubscriberCount count)
    {
        lock (_lock)
        {
            _unreported[(count.Kind, count.Name)] = count;
        }
    }

    /// <summary>
    /// Completes when all messages of the writes so far are delivered and the primary has all counts so far, or when
    /// the session has ended.
    /// </summary>
    public Task CatchUpAsync()
    {
        TaskCompletionSource catchUp;
        CancellationTokenSource interrupt;
        lock (_lock)
        {
            if (_hasEnded)
            {
                return Task.CompletedTask;
            }

            _requestedCatchUp ??= new TaskCompletionSource();
            catchUp = _requestedCatchUp;
            interrupt = _interrupt;
        }

        interrupt.Cancel();
        return catchUp.Task;
    }

    /// <summary>Delivers the next messages. Returns null, or the reason why messages may have been missed.</summary>
    /// <param name="wantsEvents">Returns whether the poll must fetch keyspace events too.</param>
    /// <param name="deliver">Delivers messages, and returns <see cref="MessageRequest.Receivers"/>.</param>
    public async Task<string?> PollAsync(Func<bool> wantsEvents, Func<Message[], int[]> deliver)
    {
        RequestWait wait = cluster.BeginRead(client: null);
        while (await wait.BeginAttemptAsync())
        {
            CancellationToken interrupt = BeginPoll();
            MessageRequest poll = _next with { WantsEvents = wantsEvents(), IsUrgent = !interrupt.CanBeCanceled };
            _next = _next with { IsFirstReport = false }; // a further attempt lacks the counts of this one
            Task<Reply<MessageReply>> polling = cluster.Bus.CallBrokerAsync(poll).AsTask();
            await polling.WaitAsync(interrupt).IgnoreFailure();
            if (interrupt.IsCancellationRequested)
            {
                continue;
            }

            Reply<MessageReply> answer = await polling;
            if (answer.Value is { } reply)
            {
                int[] receivers = deliver(reply.Messages!);
                _next = _next with
                {
                    Timeline = reply.Timeline,
                    Position = reply.Position,
                    Receivers = receivers,
                    IsFirstReport = reply.LacksReport,
                };
                OnDelivered(reply);
                return null;
            }

            if (answer.Refusal!.Code == RefusalCode.Gone)
            {
                return answer.Refusal.Text;
            }

            wait.OnFailed(reason: null);
        }

        return wait.Reason;
    }

    /// <summary>Ends the waits for this session, and tells the primary, so that no publisher waits for it.</summary>
    public async Task EndAsync()
    {
        lock (_lock)
        {
            _hasEnded = true;
        }

        _opened.TrySetResult();
        _catchUp?.SetResult();
        _requestedCatchUp?.SetResult();
        await cluster.Bus.CallBrokerAsync(new MessageRequest(MessageRequestKind.Leave, id));
    }

    // Prepares the report. Returns the token that interrupts the poll; none if the poll is urgent.
    private CancellationToken BeginPoll()
    {
        lock (_lock)
        {
            if (_catchUp is null && _requestedCatchUp is not null)
            {
                _catchUp = _requestedCatchUp;
                _requestedCatchUp = null;
                _interrupt = new CancellationTokenSource();
            }

            // If this report is lost, the primary notices the gap in the numbers.
            SubscriberCount[] counts = [.. _unreported.Values.Take(MaxCountsPerPoll)];
            Array.ForEach(counts, count => _unreported.Remove((count.Kind, count.Name)));
            bool hasReport = counts.Length > 0 || _next.IsFirstReport;
            _next = hasReport
                ? _next with
                {
                    Counts = counts,
                    Report = _next.Report + 1,
                }
                : _next with
                {
                    Counts = null,
                };
            return _catchUp is null && !hasReport && Opened.IsCompleted ? _interrupt.Token : CancellationToken.None;
        }
    }

    private void OnDelivered(MessageReply reply)
    {
        _opened.TrySetResult();
        if (reply.LacksReport)
        {
            reportAll();
        }
        else if (!reply.HasMore && _next.Counts?.Length != MaxCountsPerPoll)
        {
            _catchUp?.SetResult();
            _catchUp = null;
        }
    }
}
