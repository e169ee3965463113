using Diststore.Core.Model.Entries;

namespace Diststore.Server.Redis.Sessions;

/// <summary>Sends the runs of one client, and remembers what each run means for the next. Not thread-safe.</summary>
internal sealed class ClientRuns(RunSender sender, IClient client)
{
    // After a command that took longer at the primary, the client's next run waits there behind the faster clients.
    private static readonly TimeSpan SlowCommandTime = TimeSpan.FromMilliseconds(5);

    // The idempotency token of an earlier run whose outcome is unknown. Before the next write, RunSender
    // "settles" that run: it makes sure that the run cannot take effect later.
    private IdempotencyToken? _unsettled;
    private TimeSpan _slowRunTime; // the time of the last run, if it had a slow command; otherwise zero

    /// <summary>Called with each command whose time the primary has measured.</summary>
    public Action<Command, TimeSpan>? OnTimed { get; init; }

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
                OnTimed?.Invoke(commands[i], result.Times[i]);
            }
        }

        return outcome;
    }

    private static TimeSpan TimeIfSlow(TimeSpan[] times)
    {
        bool isSlow = Array.Exists(times, static time => time > SlowCommandTime);
        return isSlow ? times.Aggregate(static (sum, time) => sum + time) : TimeSpan.Zero;
    }
}
