using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>
/// Notices if the network drops multicast or all datagrams, so that a miss does not wait for answers that cannot come.
/// Silence counts only while polls of the primary succeed, because an outage says nothing about the network. Node
/// scheduler only.
/// </summary>
internal sealed class DatagramMonitor(NodeContext context, RoleManager roleManager, DatagramChannel channel)
{
    private const int MaxUnansweredQueries = 3;
    private const string TrialKey = "trial"; // any key will do, because a master also answers if it lacks the key

    private static readonly TimeSpan MaxSilence = 3 * InvalidationSender.HeartbeatPeriod;

    // The periods of the successful polls since the last heartbeat. Unlike the clock, this sum does not grow while
    // this process is paused.
    private TimeSpan _silence;
    private int _unansweredQueries; // since the last answer

    // Set while multicast reaches this node, but its own seems to be dropped. It is the id of a query that the node
    // multicasts after each heartbeat, to notice when that works again.
    private ulong? _trialId;
    private bool _reachesPrimary;
    private WhoHasMode _reported = context.Settings.UsesMulticast ? WhoHasMode.Multicast : WhoHasMode.Unicast;

    /// <summary>True if queries go by multicast; false if they go to each node by unicast.</summary>
    public bool UsesMulticast => context.Settings.UsesMulticast && _silence < MaxSilence && _trialId is null;

    /// <summary>True if a read should wait for the answers to its query.</summary>
    public bool ExpectsAnswers => _unansweredQueries < MaxUnansweredQueries;

    /// <summary>The state for operators; <see langword="null"/> at the primary, which cannot observe it.</summary>
    public WhoHasMode? Mode
    {
        get
        {
            if (roleManager.Role == NodeRole.Primary)
            {
                return null;
            }

            // After unanswered multicast, unicast may still help. The secondary's count is from an earlier role.
            if (!ExpectsAnswers && !UsesMulticast && roleManager.Role != NodeRole.Secondary)
            {
                return WhoHasMode.Unanswered;
            }

            return UsesMulticast ? WhoHasMode.Multicast : WhoHasMode.Unicast;
        }
    }

    public void OnHeartbeat()
    {
        Update(silence: TimeSpan.Zero, _trialId);
        if (UsesMulticast && !ExpectsAnswers)
        {
            Update(_silence, trialId: (ulong)context.Random.NextInt64());
        }

        if (_trialId is { } id)
        {
            using var trial = new WhoHasQuery(id, TrialKey, isForLocalOnly: false, context.Timestamp);
            channel.SendWhoHas(trial, byMulticast: true);
        }
    }

    /// <summary>Records an answer to any query, also to one that has ended.</summary>
    public void OnAnswer(ulong queryId)
    {
        _unansweredQueries = 0;
        if (queryId == _trialId)
        {
            _trialId = null;
        }
    }

    /// <summary>Counts a query without an answer, unless this node has changed its way of sending since.</summary>
    public void OnUnanswered(bool wasMulticast)
    {
        if (_reachesPrimary && wasMulticast == UsesMulticast)
        {
            _unansweredQueries++;
        }
    }

    /// <summary>Records the outcome of a periodic poll, and reports a change of the <see cref="Mode"/>.</summary>
    public void OnPolled(bool hasSucceeded, TimeSpan period)
    {
        _reachesPrimary = hasSucceeded;
        if (hasSucceeded && roleManager.Role != NodeRole.Primary)
        {
            Update(_silence + period, _trialId);
        }

        if (Mode is { } mode && mode != _reported)
        {
            _reported = mode;
            context.Log.WhoHasModeChanged(mode);
            context.Events.WhoHasModeChanged(mode);
        }
    }

    private void Update(TimeSpan silence, ulong? trialId)
    {
        bool usedMulticast = UsesMulticast;
        _silence = silence;
        _trialId = trialId;
        if (UsesMulticast != usedMulticast)
        {
            _unansweredQueries = 0; // they say nothing about the other way
        }
    }
}
