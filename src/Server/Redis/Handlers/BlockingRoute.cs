using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Handlers;

/// <summary>
/// The route of one blocking command. The session sends the command, which never waits at the primary. If that
/// <em>attempt</em> finds nothing, the session waits for a change of a key, and tries again. An attempt under way is
/// never abandoned, because it may take an element. Not thread-safe.
/// </summary>
/// <param name="backend">The cluster.</param>
/// <param name="client">The connection.</param>
/// <param name="pipelines">Sends the client's pipelines.</param>
/// <param name="spec">Says how the command waits.</param>
/// <param name="server">The session's id and database.</param>
internal sealed class BlockingRoute(
    Backend backend,
    IClient client,
    ClientPipelines pipelines,
    BlockSpec spec,
    ServerCommands server
) : Route
{
    // Timers use a coarse clock, and can fire this much too early.
    private static readonly TimeSpan TimerTolerance = TimeSpan.FromMilliseconds(4);

    // A rival's turn can last long, if its key changes all the time or there is no primary.
    private static readonly TimeSpan MaxWaitForRival = TimeSpan.FromMilliseconds(250);

    private bool _isConnected = true;

    /// <summary>The primary's reply; null if no attempt has found anything.</summary>
    public byte[]? Reply { get; private set; }

    /// <summary>The failure, if there is no reply. Without both, the time is up.</summary>
    public Failure? Failure { get; private set; }

    /// <summary>The id of the attempt that has, or may have, written a receipt. The caller settles it.</summary>
    public string? ReceiptId { get; private set; }

    /// <summary>
    /// True if the connection must end without a reply: the client has gone, or the time is up while the outcome of a
    /// pop is unknown. The receipt then brings the element back, and an error would only end some workers.
    /// </summary>
    public bool EndsConnection => Reply is null && (!_isConnected || ReceiptId is not null);

    private TimeProvider Time => backend.Cluster.Time;

    // The outcome is known if nothing was done. With a receipt, an unknown outcome can be undone.
    private bool MayTryAgain =>
        Reply is null && (Failure is null or { Kind: FailureKind.NothingDone } || ReceiptId is not null);

    /// <summary>Tries until the command has its outcome.</summary>
    public async Task ExecuteAsync(ClientCommand command)
    {
        string[] keys = spec.IsMove ? command.Keys[..1] : [.. command.Keys.Distinct()];
        var waiter = new Waiter(server.Id, keys, spec.Line);
        TimeSpan timeout = spec.Timeout == TimeSpan.Zero ? Timeout.InfiniteTimeSpan : spec.Timeout + TimerTolerance;
        using ITimer timer = Time.CreateTimer(
            _ => waiter.End(failure: null),
            state: null,
            timeout,
            Timeout.InfiniteTimeSpan
        );
        Task earlierTurn = backend.Waiters.AddAsync(waiter);
        try
        {
            await earlierTurn.WaitAsync(MaxWaitForRival, Time).IgnoreFailure();
            do
            {
                waiter.BeginAttempt();
                if (ReceiptId is null || await TryUndoAsync(ReceiptId))
                {
                    command = await AttemptAsync(command, waiter);
                }
            } while (MayTryAgain && await WaitAsync(waiter));
        }
        finally
        {
            backend.Waiters.Remove(waiter, hasFoundNothing: Reply is null && Failure is null);
        }
    }

    // Returns the command for the next attempt.
    private async Task<ClientCommand> AttemptAsync(ClientCommand command, Waiter waiter)
    {
        string id = backend.Receipts.NewId(server.Database);
        PipelineOutcome outcome = await pipelines.SendAsync([command with { AttemptId = id }]);
        Failure = outcome.Failure;
        if (outcome.Result is null)
        {
            ReceiptId = spec.HasReceipt && Failure!.Kind == FailureKind.Unknown ? id : null;
            return command;
        }

        // The record of a repeated request omits a reply only if the command has taken nothing.
        CommandResult result = outcome.Result.Results[0];
        if (result.Reply is not { } reply)
        {
            waiter.Wake();
            return command;
        }

        if (result.Status == CommandStatus.WouldBlock)
        {
            byte[][] arguments = NothingFound.Read(reply);
            return command with { Arguments = arguments is [] ? command.Arguments : arguments, HasWaited = true };
        }

        Reply = reply;
        ReceiptId = spec.HasReceipt && result.Status == CommandStatus.Ok ? id : null;
        return command;
    }

    // Puts back what an attempt with an unknown outcome may have taken. ClientPipelines first makes sure that the
    // attempt cannot take effect later.
    private async Task<bool> TryUndoAsync(string id)
    {
        PipelineOutcome outcome = await pipelines.SendAsync([UnackedPops.RequeueNow(id)]);
        if (outcome.Result is not null)
        {
            ReceiptId = null;
        }

        return ReceiptId is null;
    }

    // Returns true if another attempt is due.
    private async Task<bool> WaitAsync(Waiter waiter)
    {
        if (!client.TryBecomeSubscriber())
        {
            Failure ??= Failure.MaxClients;
            return false;
        }

        backend.Waiters.Block(waiter);
        backend.Tracker.PollForWaiters();
        Task wakeUp = Failure is null ? waiter.WakeUp : Task.Delay(ClusterCalls.RetryPause, Time);
        _isConnected = await client.WaitWhileBlockedAsync(wakeUp);
        Failure ??= waiter.Failure;
        return _isConnected && !waiter.HasEnded;
    }
}
