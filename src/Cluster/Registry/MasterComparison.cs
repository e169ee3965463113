using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>
/// One comparison of the two masters in sync. It pings both, with and without a write, until both have written or one
/// is lost. A delay counts against a master only while the other one works, so shared slowness removes neither. A
/// witness takes the place of the secondary. Registry scheduler only.
/// </summary>
/// <remarks>
/// The comparison counts steps, and reads no clock. So a pause of the registry's own process counts as one step.
/// </remarks>
internal sealed class MasterComparison(
    MasterView view,
    bool isPrimaryNew,
    bool followsStall,
    ITransport transport,
    FailureTimeouts timeouts,
    TimeProvider time,
    MasterRegistryLog log
)
{
    // Pings are repeated without waiting for their replies, so that one lost message decides nothing.
    private const int StepsPerPlainPing = 4;
    private const int StepsPerWritingPing = 10;

    // A failed ping is repeated sooner, because the failover after a crash waits for three of them.
    private const int StepsAfterFailedPing = 2;

    // A disk is behind after this many further writes of the other one. With a fast disk they take
    // FailureTimeouts.Disk, and with a slow one longer.
    private const int WritesBehindLimit = 4;

    private readonly Master _primary = new(view.Primary);
    private readonly Master _secondary = new(view.Partner!);
    private int _step;

    public MasterView View => view;

    /// <summary>True if both masters have written since the comparison began.</summary>
    public bool HaveBothWritten => _primary.HasWritten && _secondary.HasWritten;

    /// <summary>True if a master has answered a plain ping late.</summary>
    public bool HasSeenStall { get; private set; }

    /// <summary>Records that a node has reported a delay. Only the report of a master has an effect.</summary>
    public void OnReport(string? reporter)
    {
        _primary.IsMissedByOther |= reporter == _secondary.Id.Name;
        _secondary.IsMissedByOther |= reporter == _primary.Id.Name;
    }

    /// <summary>Returns the master that is lost, or null.</summary>
    public async Task<LostMaster?> RunAsync()
    {
        while (true)
        {
            SendPings(_primary, _secondary);
            SendPings(_secondary, _primary);
            if (HaveBothWritten)
            {
                return null;
            }

            LostMaster? lost = Judge(_primary, _secondary) ?? Judge(_secondary, _primary);
            if (lost is not null || CannotDecide())
            {
                return lost;
            }

            await Task.Delay(timeouts.Step, time);
            _step++;
            CountSilence(_primary, _secondary);
            CountSilence(_secondary, _primary);
        }
    }

    private LostMaster? Judge(Master master, Master other) =>
        FindReason(master) is { } reason
            ? new LostMaster(view, master.Id, other.Id, reason, master.HasRestarted)
            : null;

    private string? FindReason(Master master)
    {
        if (master.HasRestarted)
        {
            return "it has restarted";
        }

        if (!transport.Members.Contains(master.Id.Name))
        {
            return "it has left the cluster";
        }

        if (Math.Max(master.FailedPlainPings, master.FailedWritingPings) >= FailureDetector.MissedPingsLimit)
        {
            return "calls to it fail";
        }

        if (master.Silence >= SilenceLimitOf(master))
        {
            return "it does not answer";
        }

        return master.WritesBehind >= WritesBehindLimit ? "its disk hangs" : null;
    }

    private TimeSpan SilenceLimitOf(Master master)
    {
        // The fault may be on the registry's own links, while the masters work well together.
        if (!master.IsMissedByOther)
        {
            return timeouts.LongSilence;
        }

        // A process that keeps stalling and recovering is short of CPU time, and not frozen. LimpDetector reports it.
        if (followsStall)
        {
            return timeouts.LongSilence;
        }

        // A large batch can cause a long garbage collection.
        if (_primary.IsInGracePeriod || _secondary.IsInGracePeriod)
        {
            return timeouts.LongSilence;
        }

        return master == _primary && isPrimaryNew ? timeouts.SilenceOfNewPrimary : timeouts.Silence;
    }

    private bool CannotDecide()
    {
        // A store that writes a large batch is slow without being sick.
        bool hasGracePeriod = _primary.IsExcused || _secondary.IsExcused;
        if (hasGracePeriod && IsAnswering(_primary) && IsAnswering(_secondary))
        {
            return true;
        }

        int lastWrite = Math.Max(_primary.WroteAt ?? 0, _secondary.WroteAt ?? 0);
        return (_step - lastWrite) * timeouts.Step >= timeouts.Comparison;
    }

    private bool IsAnswering(Master master) => _step - master.AnsweredAt <= 2 * StepsPerPlainPing;

    private void CountSilence(Master master, Master other)
    {
        if (other.HasWritten && IsAnswering(other))
        {
            master.Silence += timeouts.Step;
        }
    }

    private void SendPings(Master master, Master other)
    {
        int period = master.FailedPlainPings > 0 ? StepsAfterFailedPing : StepsPerPlainPing;
        if (_step % period == 0)
        {
            _ = PingAsync(master, other, write: false);
        }

        if (_step % StepsPerWritingPing == 0)
        {
            _ = PingAsync(master, other, write: true);
        }
    }

    private async Task PingAsync(Master master, Master other, bool write)
    {
        int sentAt = _step;
        try
        {
            PingReply reply = await transport.Node(master.Id.Name).Peer.PingAsync(write);
            HasSeenStall |= !write && (_step - sentAt) * timeouts.Step >= timeouts.Late;
            OnReply(master, other, reply, sentAt);
        }
        catch (Exception e)
        {
            log.CallFailed(master.Id.Name, ExceptionText.ReasonOf(e));
            if (e is TimeoutException)
            {
                return; // this counts as silence
            }

            if (write)
            {
                master.FailedWritingPings++;
            }
            else
            {
                master.FailedPlainPings++;
            }
        }
    }

    private void OnReply(Master master, Master other, PingReply reply, int sentAt)
    {
        if (reply.Id != master.Id && !(master == _secondary && view.IsWitness(reply.Id)))
        {
            master.HasRestarted = true;
            return;
        }

        master.AnsweredAt = _step;
        master.Silence = TimeSpan.Zero;
        master.FailedPlainPings = 0;
        master.IsInGracePeriod = reply.Disk.IsInGracePeriod;

        // One fsync answers all pings that wait for it, and must count once.
        bool isCountedAlready = sentAt <= master.WroteAt;
        if (!reply.Disk.HasWritten || isCountedAlready)
        {
            return;
        }

        // If the other master is silent, nothing is known of its disk.
        if (master.HasWritten && IsAnswering(other))
        {
            other.WritesBehind++;
        }

        master.WroteAt = _step;
    }

    // The observations of one master. AnsweredAt and WroteAt are steps.
    private sealed class Master(MasterId id)
    {
        public MasterId Id => id;

        public int? AnsweredAt { get; set; }

        public int? WroteAt { get; set; }

        public bool HasWritten => WroteAt is not null;

        public bool HasRestarted { get; set; }

        public bool IsInGracePeriod { get; set; }

        public bool IsExcused => IsInGracePeriod && !HasWritten;

        public bool IsMissedByOther { get; set; }

        public int FailedPlainPings { get; set; }

        public int FailedWritingPings { get; set; }

        public TimeSpan Silence { get; set; }

        public int WritesBehind { get; set; }
    }
}

/// <summary>A master that has lost a comparison.</summary>
/// <param name="View">The view whose masters were compared.</param>
/// <param name="Id">The master.</param>
/// <param name="Remaining">The other master.</param>
/// <param name="Reason">The reason, for operators.</param>
/// <param name="HasRestarted">True if another incarnation answers under its name.</param>
internal sealed record LostMaster(MasterView View, MasterId Id, MasterId Remaining, string Reason, bool HasRestarted);
