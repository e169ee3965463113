using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary.Replica;

/// <summary>
/// Sends the log to the other master or the witness in one view, and tracks what that node has persisted. Only one
/// message is under way at a time. If there were several messages, most would arrive out of order, because the thread
/// pool runs the newest message first. Node scheduler only.
/// </summary>
internal sealed class PeerLink(NodeContext context, MasterView view, MasterId peer, LogTail log, ReplicaProgress owner)
{
    // The other master normally learns the committed position with the next batch. If no batch follows within this
    // time, the committed position is sent in a message of its own.
    private static readonly TimeSpan CommitNoticeDelay = TimeSpan.FromMilliseconds(5);

    // Only a reply shows that the node has room again, or that the witness is back. Until then writes are refused, so
    // there may be no batch to reply to. The link then repeats the committed position at this interval.
    private static readonly TimeSpan RecoveryCheckPeriod = TimeSpan.FromMilliseconds(250);

    private readonly AsyncCondition _changed = new();
    private TimeSpan _lastGracePeriod; // that of the last batch that was sent

    public MasterId Peer => peer;

    /// <summary>True for the link to the witness. If that node is also the learner, it has two links.</summary>
    public bool IsToWitness { get; init; }

    /// <summary>The time at which the last message was sent that the node has accepted.</summary>
    public FreshnessTimestamp AcceptedAsOf { get; private set; }

    /// <summary>The calls that change the other master's log.</summary>
    public ReplicaCalls LogCalls => field ??= owner.CreateCalls(this, view);

    /// <summary>The calls that ask the other master to confirm the epoch. They do not wait for its disk.</summary>
    public ReplicaCalls Confirmations => field ??= owner.CreateCalls(this, view);

    /// <summary>The last sequence that the other master has persisted; -1 until it reports one in this view.</summary>
    public long AcknowledgedSequence { get; private set; } = -1;

    /// <summary>
    /// The sequence through which the other master knows the log to be committed. It has applied a large batch by then.
    /// </summary>
    public long CommitKnownToPeer { get; private set; }

    /// <summary>The <see cref="ReplicateReply.Space"/> that the other master has last reported.</summary>
    public DiskSpace Space { get; private set; }

    /// <summary>True if that is below its reserve.</summary>
    public bool IsDiskLow => Space != DiskSpace.Enough;

    /// <summary>The free disk space that the other master has last reported; null if it is unknown.</summary>
    public long? FreeBytes { get; private set; }

    /// <summary>True if the witness has failed a call, and has accepted no message since.</summary>
    public bool HasFailed { get; set; }

    private bool AwaitsRecovery =>
        HasFailed
        || IsDiskLow
        || FreeBytes / CommandLimits.DiskBytesPerWrittenByte < context.Settings.LargeLimits?.WrittenBytes;

    /// <summary>
    /// Starts to send batches after <paramref name="sequence"/>. The logs of both masters are equal through that
    /// sequence.
    /// </summary>
    public void StartAt(long sequence)
    {
        AcknowledgedSequence = sequence;
        context.Supervise(RunAsync());
    }

    /// <summary>Makes the link check for a new batch, and for a new committed position.</summary>
    public void Wake() => _changed.NotifyAll();

    private async Task RunAsync()
    {
        while (owner.IsCurrent(this))
        {
            if (!log.Covers(AcknowledgedSequence))
            {
                owner.OnLost(this, "it needs batches that are no longer in memory");
                return;
            }

            bool isCommitKnown = context.State.Applied.Sequence <= CommitKnownToPeer;
            if (log.After(AcknowledgedSequence) is { } batch)
            {
                await SendAsync(batch);
            }
            else if (isCommitKnown && !AwaitsRecovery)
            {
                await _changed.WaitAsync();
            }
            else
            {
                TimeSpan delay = isCommitKnown ? RecoveryCheckPeriod : CommitNoticeDelay;
                bool wasWoken = await _changed.WaitAsync(delay, context.Time, context.Stopping);
                if (!wasWoken && owner.IsCurrent(this))
                {
                    await SendAsync(log.After(AcknowledgedSequence));
                }
            }
        }
    }

    // Sends the committed position, and the batch if there is one. The primary applies a batch as soon as it is
    // committed, so its applied position serves as the committed position.
    private async Task SendAsync(Batch? batch)
    {
        StoreState state = context.State;
        var request = new ReplicateRequest(view, peer, batch, state.Applied, state.AppliedDigest, IsToWitness);
        FreshnessTimestamp sentAt = FreshnessTimestamp.Now(context.Time);
        TimeSpan gracePeriod = NextGracePeriod(batch);
        ReplicateReply? reply = await LogCalls.CallAsync(
            node =>
                gracePeriod > TimeSpan.Zero
                    ? context.Transport.CallInChunksAsync<ReplicateReply>(node, request)
                    : node.Replica.ReplicateAsync(request),
            gracePeriod
        );
        if (!owner.IsCurrent(this))
        {
            return;
        }

        Space = reply?.Space ?? DiskSpace.Enough;
        if (reply?.Persisted is { } persisted)
        {
            HasFailed = false;
            CommitKnownToPeer = request.Commit.Sequence;
            FreeBytes = reply.FreeBytes;
            AcknowledgedSequence = Math.Max(AcknowledgedSequence, persisted.Sequence);
            AcceptedAsOf = sentAt;
            owner.OnProgress();
            return;
        }

        if (reply is not null)
        {
            owner.OnRefused(this, reply.View, "it refused a batch");
        }

        // The loop in RunAsync sends again until ReplicaProgress replaces or ends this link, normally because a new
        // view removes the other master. While the registry is down, no such view comes. Writes then continue as soon
        // as the other master answers again.
        await context.Delay(NodeContext.RetryPause);
    }

    // Before the other master persists a batch, it may still have to apply the previous one.
    private TimeSpan NextGracePeriod(Batch? batch)
    {
        TimeSpan forPrevious = _lastGracePeriod;
        if (batch is null)
        {
            return forPrevious;
        }

        _lastGracePeriod = context.Settings.GracePeriodFor(batch);
        return forPrevious + _lastGracePeriod;
    }
}
