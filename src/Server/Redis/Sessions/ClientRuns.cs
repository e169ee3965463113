using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>Sends the runs of one client, and remembers what each run means for the next. Not thread-safe.</summary>
/// <param name="sender">Sends the runs of all clients.</param>
/// <param name="client">The connection.</param>
/// <param name="onTimed">Called with each command whose time the primary has measured.</param>
internal sealed class ClientRuns(RunSender sender, IClient client, Action<Command, TimeSpan> onTimed)
{
    // After a command that took longer at the primary, the client's next run waits there behind the faster clients.
    private static readonly TimeSpan SlowCommandTime = TimeSpan.FromMilliseconds(5);

    // The idempotency token of an earlier run whose outcome is unknown. Before the next write, RunSender
    // "settles" that run: it makes sure that the run cannot take effect later.
    private IdempotencyToken? _unsettled;
    private TimeSpan _slowRunTime; // the time of the last run, if it had a slow command; otherwise zero

    /// <summary>True if an earlier run may still take effect.</summary>
    public bool HasUnsettledRun => _unsettled is not null;

    /// <summary>Sends a run. Its result has at least one reply.</summary>
    public async ValueTask<RunOutcome> SendAsync(Command[] commands, bool mayWrite)
    {
        RunOutcome outcome = await sender.SendAsync(commands, mayWrite, _unsettled, _slowRunTime, client.Disconnected);
        _unsettled = outcome.Unsettled;
        if (outcome.Result is { } result)
        {
            _slowRunTime = TimeIfSlow(result.Times ?? []);
            for (int i = 0; i < result.Times?.Length; i++)
            {
                onTimed(commands[i], result.Times[i]);
            }
        }

        return outcome;
    }

    /// <summary>
    /// Sends one write as a run. Returns the failure of the run or of the command, or else passes on the reply.
    /// </summary>
    public async Task<Failure?> SendAloneAsync(Command command, Action<byte[]> onReply)
    {
        RunOutcome outcome = await SendAsync([command], mayWrite: true);
        if (outcome.Result?.Replies[0] is not { } reply)
        {
            return outcome.Failure ?? Failure.Unknown("the reply was lost");
        }

        Failure? failure = Errors.TextOf(reply);
        if (failure is null)
        {
            onReply(reply);
        }

        return failure;
    }

    private static TimeSpan TimeIfSlow(TimeSpan[] times)
    {
        bool isSlow = Array.Exists(times, static time => time > SlowCommandTime);
        return isSlow ? times.Aggregate(static (sum, time) => sum + time) : TimeSpan.Zero;
    }
}
