using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Cluster;

/// <summary>The connection of a <see cref="ClientPipelines"/>. Thread-safe.</summary>
internal interface IPipelineClient
{
    ClientGroup Group { get; }

    /// <summary>Called before each pipeline is sent.</summary>
    void OnSending(Command[] pipeline);

    /// <summary>Called with the outcome of that pipeline.</summary>
    void OnAnswered(Command[] pipeline, in PipelineOutcome outcome);

    /// <summary>Returns whether the client has closed the connection.</summary>
    bool HasLeft();

    /// <summary>Records that the client has seen a failure.</summary>
    void OnFailure();
}

/// <summary>
/// Sends the pipelines of one connection, and keeps its writes in their order. A write that may still take effect is
/// fenced before the connection's next write. If the client has closed, its waiting writes go on while there is a
/// primary, and the next writes of its group wait for them. Not thread-safe, except for <see cref="OnClosed"/>.
/// </summary>
internal sealed class ClientPipelines(
    RedisCalls cluster,
    WriteSender writes,
    QuerySender queries,
    Random random,
    IPipelineClient client
) : IWaitingClient
{
    /// <summary>After so many aborted transactions in a row, a connection asks the primary for a reservation.</summary>
    public const int AbortsBeforeReservation = 3;

    // After a command that took longer at the primary, the client's next pipeline waits there behind the faster
    // clients.
    private static readonly TimeSpan SlowCommandTime = TimeSpan.FromMilliseconds(5);

    // The primary counts as lost if a probe has no answer at this many checks of a waiting write. Together with the
    // first check, they take WaitTimes.DisconnectCheckDelay.
    private const int MaxSilentChecks = 4;

    private readonly TaskCompletionSource _ended = new(); // completes when no further write can begin
    private volatile bool _isWriting;
    private volatile Task<PipelineOutcome>? _writing; // the write under way
    private volatile Task _fencing = Task.CompletedTask; // of the last write that has ended in doubt
    private long _lastWriteBegan; // a timestamp; volatile
    private Func<Task>? _groupWrites;
    private TimeSpan _writeCost;
    private int _abortsInARow;
    private Guid? _reservationId; // set while the transactions of this connection starve
    private bool _isAbandoned; // interlocked
    private bool _holdsGroupBack; // interlocked
    private Task _probing = Task.CompletedTask;
    private int _silentChecks; // once at the maximum, it is reset only by the next write

    /// <summary>The blocking command under way, or null. Its attempt ends with its timeout.</summary>
    public Waiter? Blocked { get; set; }

    /// <summary>True if the client has left a delayed command. Its further commands must not run.</summary>
    public bool IsAbandoned => Volatile.Read(ref _isAbandoned);

    public RequestWait BeginWait(Command command) =>
        command.IsQuery ? cluster.BeginRead(this) : writes.Calls.BeginWrite(this);

    /// <summary>Sends a pipeline. If its first command is a query, all must be.</summary>
    /// <param name="pipeline">The commands.</param>
    /// <param name="wait">The wait of the first command; null to begin one.</param>
    /// <param name="isLarge">True for a large command.</param>
    public async ValueTask<PipelineOutcome> SendAsync(
        Command[] pipeline,
        RequestWait? wait = null,
        bool isLarge = false
    )
    {
        wait ??= BeginWait(pipeline[0]);
        client.OnSending(pipeline);
        if (pipeline[0].IsQuery)
        {
            PipelineOutcome read = await (
                isLarge ? queries.SendLargeAsync(pipeline[0], wait) : queries.SendAsync(pipeline, wait)
            );
            client.OnAnswered(pipeline, read);
            return read;
        }

        Volatile.Write(ref _lastWriteBegan, wait.Began);
        _silentChecks = 0;
        _isWriting = true;
        Task<PipelineOutcome> writing = WriteInOrderAsync(pipeline, wait, isLarge);
        _writing = writing;
        PipelineOutcome outcome = await writing;
        _fencing = outcome.Fencing ?? _fencing;
        _writing = null;
        _isWriting = false;
        client.OnAnswered(pipeline, outcome);
        CountAborts(pipeline, outcome.Result?.Results ?? []);

        // A large command does not make its client count as slow, because the primary pauses large commands itself.
        _writeCost = outcome.Result is { } result && !isLarge ? CostOf(result) : _writeCost;
        return outcome;
    }

    /// <summary>
    /// Sends one command. If it exceeds a limit, sends it again as a large command. While another large command runs,
    /// the outcome <see cref="PipelineOutcome.IsPostponed"/>.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="wait">The wait of both attempts; null to begin one for each.</param>
    public async ValueTask<PipelineOutcome> SendWithLargeRetryAsync(Command command, RequestWait? wait = null)
    {
        PipelineOutcome outcome = await SendAsync([command], wait);
        if (outcome.Result?.Results[0].IsOverLimit != true)
        {
            return outcome;
        }

        // The timeout of a blocking command does not end the wait for this attempt, because the key has an element.
        Waiter? waiter = Blocked;
        Blocked = null;
        outcome = await SendAsync([command], wait, isLarge: true);
        Blocked = waiter;
        return outcome;
    }

    /// <summary>
    /// Sends one command, and returns its result. Throws <see cref="CommandException"/> for an error.
    /// </summary>
    public async Task<PipelineResult> SendAloneAsync(Command command)
    {
        RequestWait wait = BeginWait(command);
        PipelineOutcome outcome;
        do
        {
            outcome = await SendWithLargeRetryAsync(command, wait);
        } while (outcome.IsPostponed); // the end of the wait is another failure

        PipelineResult result = outcome.Result ?? throw outcome.Failure!.ToException();
        CommandContext.RequireNoError(result.Results[0].ReadError());
        return result;
    }

    /// <summary>Called as soon as the connection has closed, because its client may write elsewhere at once.</summary>
    public void OnClosed()
    {
        bool isWriting = _isWriting;
        TimeSpan waited = cluster.Time.GetElapsedTime(Volatile.Read(ref _lastWriteBegan));
        if (!_fencing.IsCompleted)
        {
            Abandon();
        }
        else if (isWriting && waited >= WaitTimes.MinClientTimeout)
        {
            HoldGroupBack();
        }

        // The client has probably timed out.
        if (isWriting && Blocked is null && waited >= WaitTimes.DisconnectCheckDelay)
        {
            client.OnFailure();
        }
    }

    /// <summary>Called when the connection executes no further command.</summary>
    public void OnEnded() => _ended.TrySetResult();

    /// <summary>
    /// Waits until the client has read its replies. If that takes long, the client has closed only its sending side,
    /// and its group does not wait for it any longer.
    /// </summary>
    public async ValueTask WaitForReaderAsync(Task sent)
    {
        if (Volatile.Read(ref _holdsGroupBack))
        {
            await sent.WaitAsync(WaitTimes.DisconnectCheckDelay, cluster.Time).IgnoreFailure();
            if (!sent.IsCompleted)
            {
                OnEnded();
            }
        }

        await sent;
    }

    public bool HasGivenUp(bool isDelayed)
    {
        // Without a primary, the client has probably gone to another process, where nothing waits for this write.
        bool mustGoOn = _isWriting && Blocked is null && CheckPrimary();
        if (mustGoOn && client.HasLeft())
        {
            HoldGroupBack();
        }
        else if (!mustGoOn && isDelayed && client.HasLeft())
        {
            Abandon();
        }

        return IsAbandoned || (isDelayed && Blocked?.HasEnded == true);
    }

    /// <summary>Drops the waiting commands, because the client has left.</summary>
    public void Abandon()
    {
        if (Interlocked.Exchange(ref _isAbandoned, value: true))
        {
            return;
        }

        OnEnded();
        HoldGroupBack();

        // Workers often leave a blocking command or a read, and lose nothing by that.
        if (Blocked is null && _isWriting)
        {
            client.OnFailure();
        }
    }

    // Returns the time of the pipeline's slow commands.
    private static TimeSpan CostOf(PipelineResult pipeline) =>
        pipeline
            .Results.Select(static result => result.Time)
            .Where(static time => time > SlowCommandTime)
            .Aggregate(TimeSpan.Zero, static (sum, time) => sum + time);

    private static bool IsWatchedExec(Command command) =>
        command is ClientCommand { QueuedCommands: not null, Keys.Length: > 0 };

    private void CountAborts(Command[] pipeline, CommandResult[] results)
    {
        for (int i = 0; i < results.Length; i++)
        {
            if (IsWatchedExec(pipeline[i]))
            {
                _abortsInARow = results[i].Status == CommandStatus.Aborted ? _abortsInARow + 1 : 0;
            }
        }

        if (_abortsInARow < AbortsBeforeReservation)
        {
            _reservationId = null;
        }
        else
        {
            _reservationId ??= RandomIds.Create(random);
        }
    }

    // First waits for the writes in doubt of this connection, and of its group's closed connections. Otherwise one of
    // them could overwrite this one.
    private async Task<PipelineOutcome> WriteInOrderAsync(Command[] pipeline, RequestWait wait, bool isLarge)
    {
        Task groupWrites = GroupWrites();
        if (!await wait.UntilAsync(_fencing) || !await wait.UntilAsync(groupWrites))
        {
            return PipelineOutcome.NotDone(wait);
        }

        Guid? reservationId =
            _reservationId is not null && Array.Exists(pipeline, IsWatchedExec) ? _reservationId : null;
        _groupWrites ??= GroupWrites;
        var options = new SendOptions(isLarge ? default : _writeCost, isLarge, reservationId, _groupWrites);
        return await cluster.WithReceiversAsync(
            PipelineOutcome.Of(await writes.SendAsync(pipeline, wait, options)),
            wait
        );
    }

    // Once this connection is among the group's closed ones, it must not wait for them, because it would never end.
    private Task GroupWrites()
    {
        Task groupWrites = writes.Calls.Abandoned.Of(client.Group);
        return Volatile.Read(ref _holdsGroupBack) ? Task.CompletedTask : groupWrites;
    }

    // Returns false if the present write has been without a primary. The probe is a read, because a slow disk or a slow
    // command delays the probes of writes too.
    private bool CheckPrimary()
    {
        _silentChecks++;
        if (_probing.IsCompleted && _silentChecks <= MaxSilentChecks)
        {
            _silentChecks = 0;
            _probing = cluster.Reads.ProbeAsync();
        }

        return _silentChecks < MaxSilentChecks && writes.Calls.Outages.LackedPrimaryAt < _lastWriteBegan;
    }

    private void HoldGroupBack()
    {
        if (!Interlocked.Exchange(ref _holdsGroupBack, value: true))
        {
            writes.Calls.Abandoned.Add(client.Group, SettleAsync());
        }
    }

    // Completes when each write of this connection has taken effect, or never will.
    private async Task SettleAsync()
    {
        await _ended.Task;
        Task? fencing = _writing is { } writing ? (await writing).Fencing : null;
        await (fencing ?? _fencing);
    }
}
