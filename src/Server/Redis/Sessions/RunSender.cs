using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>The outcome of a run.</summary>
/// <param name="Result">The result; null if the run has failed.</param>
/// <param name="Failure">The failure, or null.</param>
/// <param name="Unsettled">
/// The idempotency token of a run that may still take effect. Pass this token with the client's next run.
/// </param>
internal readonly record struct RunOutcome(
    RunResult? Result,
    Failure? Failure = null,
    IdempotencyToken? Unsettled = null
)
{
    /// <summary>Returns the outcome of a run without a result.</summary>
    public static RunOutcome Failed(Failure failure, IdempotencyToken? unsettled = null) =>
        new(Result: null, failure, unsettled);
}

/// <summary>
/// Sends the runs of all connections of a process to the primary. Short runs that arrive while a request is under way
/// share the next request, with one idempotency record and one set of timers. A token here is always an idempotency
/// token. A request is "unsettled" if its outcome is unknown and it may still take effect. Thread-safe.
/// </summary>
/// <param name="cluster">The cluster.</param>
/// <param name="random">Creates idempotency tokens. Must be thread-safe if sessions run on several threads.</param>
/// <param name="maxValueBytes">The maximum length of a value.</param>
internal sealed class RunSender(ClusterCalls cluster, Random random, int maxValueBytes)
{
    /// <summary>
    /// The limit for the runs of a shared request, in bytes. The request must count as a short write at the primary.
    /// A longer run has a request of its own.
    /// </summary>
    public const int MaxSharedBytes = Write.LongWriteBytes - 1024;

    private const int HashBytes = 32; // the size of a SHA-256: of an idempotency key's hash, and of a fingerprint

    /// <summary>
    /// The longest time for which a request collects runs. Otherwise one request to a node that hangs would hold up all
    /// connections.
    /// </summary>
    public static readonly TimeSpan MaxCollectTime = TimeSpan.FromMilliseconds(20);

    // The runs of a request have the deadline of the oldest one. So a run that has waited this long must not join.
    private static readonly TimeSpan MaxAgeToJoin = TimeSpan.FromMilliseconds(100);

    // No attempt begins later than this after the start of a command. The margin before MaxWait lets a run that was
    // never sent fail with "nothing was done", and not with an unknown outcome.
    private static readonly TimeSpan AttemptDeadline = ClusterCalls.MaxWait - TimeSpan.FromMilliseconds(250);

    // A fingerprint detects an idempotency key that is reused for another request. The idempotency keys of runs are
    // random, so runs need no fingerprint.
    private static readonly byte[] NoFingerprint = new byte[HashBytes];

    private static readonly Failure Withdrawn = Failure.NothingDone(
        "the primary has not answered, and a script is not sent twice; try again"
    );

    // A committed position from the replies to recent writes. Each new idempotency token carries this position.
    private readonly RecentPosition _recentPosition = new(cluster.Time);
    private readonly Lock _lock = new();
    private SharedRequest? _collecting; // the request that runs can join; guarded by _lock
    private Task _lastSent = Task.CompletedTask; // ends with the latest shared request; guarded by _lock

    private TimeProvider Time => cluster.Time;

    /// <summary>Sends a run. After a failover, repeats the request with the same idempotency token.</summary>
    /// <param name="commands">At least one command.</param>
    /// <param name="mayWrite">True if one of the commands may write.</param>
    /// <param name="unsettled">
    /// The token of an earlier run of this client whose outcome is unknown. That run may still take effect.
    /// </param>
    /// <param name="clientTime">
    /// See <see cref="Transaction.ClientTime"/>. Unless it is zero, the run shares no request, because the other runs
    /// would wait with it.
    /// </param>
    /// <param name="clientGone">
    /// Cancelled when the client has gone. That shortens the wait to <see cref="ClusterCalls.MaxWaitWithoutClient"/>.
    /// </param>
    public async Task<RunOutcome> SendAsync(
        Command[] commands,
        bool mayWrite,
        IdempotencyToken? unsettled = null,
        TimeSpan clientTime = default,
        CancellationToken clientGone = default
    )
    {
        long start = Time.GetTimestamp();
        if (!mayWrite)
        {
            Transaction read = Transaction.OfRun(commands, token: null, maxValueBytes) with
            {
                IsRead = true,
                ClientTime = clientTime,
            };
            RunOutcome outcome = FailIfWithdrawn(await SendUntilAnsweredAsync(read, start, clientGone));
            return outcome with { Unsettled = unsettled };
        }

        if (unsettled is not null && !await TrySettleAsync(unsettled, start))
        {
            return RunOutcome.Failed(Failure.NothingDone(ClusterCalls.NoAnswer), unsettled);
        }

        // A run that the primary has not reached joins the next request.
        bool mayShare = unsettled is null && clientTime == TimeSpan.Zero;
        while (
            mayShare && Time.GetElapsedTime(start) < MaxAgeToJoin && TryJoin(commands, start, clientGone) is { } part
        )
        {
            RunOutcome shared = await part.Request.Outcome.Task;
            if (part.OutcomeIn(shared) is { } own)
            {
                return own;
            }
        }

        Transaction alone = Transaction.OfRun(commands, NewToken(), maxValueBytes) with { ClientTime = clientTime };
        return FailIfWithdrawn(await SendUntilAnsweredAsync(alone, start, clientGone));
    }

    // Makes sure that a request whose outcome is unknown cannot take effect later. Otherwise it could overwrite the
    // client's next write.
    private async Task<bool> TrySettleAsync(IdempotencyToken unsettled, long began)
    {
        Transaction empty = Transaction.OfRun([InternalCommands.Literal([])], unsettled, maxValueBytes);
        RunOutcome outcome = await WithdrawAsync(empty, began);
        return outcome.Unsettled is null;
    }

    // A result without replies says that the request was withdrawn: no attempt has had an effect, and none will.
    private static RunOutcome FailIfWithdrawn(RunOutcome outcome) =>
        outcome.Result is { Replies: [] } ? RunOutcome.Failed(Withdrawn) : outcome;

    private static RunOutcome FailureOf(Transaction request, string reason) =>
        request.IsRepeat
            ? RunOutcome.Failed(Failure.Unknown(reason), request.IdempotencyToken)
            : RunOutcome.Failed(Failure.NothingDone(reason));

    // Adds a run to the request that collects runs, or begins such a request. Returns null if the run is too long.
    private Part? TryJoin(Command[] commands, long began, CancellationToken clientGone)
    {
        int bytes = Command.SizeOf(commands);
        if (bytes > MaxSharedBytes)
        {
            return null;
        }

        Part part;
        Task previous;
        lock (_lock)
        {
            if (_collecting is not null && _collecting.SizeBytes + bytes <= MaxSharedBytes)
            {
                return _collecting.Add(commands, bytes, began, clientGone);
            }

            _collecting = new SharedRequest();
            part = _collecting.Add(commands, bytes, began, clientGone);
            previous = _lastSent;
        }

        _ = CollectAndSendAsync(part.Request, previous);
        return part;
    }

    private async Task CollectAndSendAsync(SharedRequest request, Task previous)
    {
        await previous.WaitAsync(MaxCollectTime, Time).IgnoreFailure();
        lock (_lock)
        {
            if (_collecting == request)
            {
                _collecting = null;
            }

            _lastSent = request.Outcome.Task;
        }

        // An exception is not thrown here. SetFromTask passes it to the runs.
        Task<RunOutcome> sending = SendSharedAsync(request);
        await sending.IgnoreFailure();
        request.Outcome.SetFromTask(sending);
    }

    private async Task<RunOutcome> SendSharedAsync(SharedRequest request)
    {
        Transaction runs = Transaction.OfRun([.. request.Commands], NewToken(), maxValueBytes) with
        {
            RunLengths = [.. request.RunLengths],
        };
        using var anyClientGone = CancellationTokenSource.CreateLinkedTokenSource([.. request.ClientsGone]);
        RunOutcome outcome = await SendUntilAnsweredAsync(runs, request.Began, anyClientGone.Token);
        if (outcome.Result is not null || request.RunLengths.Count == 1 || !anyClientGone.IsCancellationRequested)
        {
            return outcome;
        }

        // The attempts have ended early, because the run of a client that has gone must not take effect late. The other
        // clients still wait. They get the replies of an earlier attempt, or else send their runs again.
        if (outcome.Unsettled is { } token)
        {
            return await WithdrawAsync(runs with { IdempotencyToken = token }, request.Began);
        }

        bool isNothingDone = outcome.Failure?.Kind == FailureKind.NothingDone;
        return isNothingDone ? new RunOutcome(new RunResult(Replies: [], Versions: [])) : outcome;
    }

    private ValueTask<RunOutcome> WithdrawAsync(Transaction request, long began) =>
        SendUntilAnsweredAsync(request with { IsRepeat = true, IsWithdrawn = true }, began, CancellationToken.None);

    // Sends a request until the primary answers or the time is up. After the first unknown outcome, the request is
    // marked with IsRepeat. From then on, the token keeps its committed position, which is from before that attempt.
    // The primary uses the position to tell whether the request's idempotency record may have expired.
    private async ValueTask<RunOutcome> SendUntilAnsweredAsync(
        Transaction request,
        long began,
        CancellationToken clientGone
    )
    {
        TimeSpan deadline = clientGone.IsCancellationRequested ? ClusterCalls.MaxWaitWithoutClient : AttemptDeadline;
        TimeSpan timeLeft = cluster.TimeLeft(began, deadline);
        if (timeLeft == TimeSpan.Zero)
        {
            return FailureOf(request, ClusterCalls.NoAnswer);
        }

        using var stopAttempts = new CancellationTokenSource(timeLeft, Time);
        using CancellationTokenRegistration onClientGone = clientGone.UnsafeRegister(
            _ => stopAttempts.CancelAfter(cluster.TimeLeft(began, ClusterCalls.MaxWaitWithoutClient)),
            state: null
        );
        while (true)
        {
            WriteResult result = await cluster.WithinMaxWaitAsync(
                cluster.Store.WriteAsync(request, stopAttempts.Token),
                late: new WriteResult(WriteOutcome.Unknown, Version: default, Node: "", ClusterCalls.NoAnswer),
                began
            );
            _recentPosition.Update(result);
            if (result.Run is not null)
            {
                return new RunOutcome(result.Run);
            }

            if (result.Outcome == WriteOutcome.Outdated && request.IsRepeat)
            {
                // An earlier attempt may have taken effect, but its idempotency record may have expired. The primary
                // refuses all further attempts as outdated, so the request is settled.
                return RunOutcome.Failed(Failure.Unknown("the primary no longer remembers its outcome"));
            }

            // Only a primary with an older release of Diststore answers a run with this outcome.
            if (result.Outcome == WriteOutcome.ConditionFailed)
            {
                return FailureOf(request, "the primary does not know commands; upgrade it");
            }

            // After an unknown outcome, the request may have taken effect, so further attempts are repeats. Two kinds
            // cannot have had an effect: a run without a token only reads, and the primary refuses a token without a
            // position as outdated.
            if (result.Outcome == WriteOutcome.Unknown && request.IdempotencyToken?.Position is not null)
            {
                request = request.AfterUnknownOutcome();
            }

            bool isTimeUp = Time.GetElapsedTime(began) + ClusterCalls.RetryPause >= AttemptDeadline;
            if (stopAttempts.IsCancellationRequested || isTimeUp)
            {
                return FailureOf(request, result.Detail ?? ClusterCalls.NoAnswer);
            }

            if (result.Outcome == WriteOutcome.Outdated)
            {
                // No attempt has taken effect, so the request is sent again at once, with a newer committed position.
                request = request.WithPosition(result.Committed);
            }
            else
            {
                await Task.Delay(ClusterCalls.RetryPause, Time, CancellationToken.None);
            }
        }
    }

    private IdempotencyToken NewToken()
    {
        // Redis clients send no idempotency key. Random bytes stand in for the hash of an idempotency key.
        Span<byte> hash = stackalloc byte[HashBytes];
        random.NextBytes(hash);
        string recordKey = InternalKeys.IdempotencyRecord(hash);
        return new IdempotencyToken(recordKey, NoFingerprint, ClusterCalls.MaxWait, _recentPosition.Value);
    }

    // The runs of several connections, one after the other. Guarded by _lock while the request collects runs.
    private sealed class SharedRequest
    {
        private int _keyCount;

        public long Began { get; private set; } = long.MaxValue;

        public List<Command> Commands { get; } = [];

        public List<int> RunLengths { get; } = [];

        public List<CancellationToken> ClientsGone { get; } = [];

        public int SizeBytes { get; private set; }

        public TaskCompletionSource<RunOutcome> Outcome { get; } = new();

        public Part Add(Command[] run, int bytes, long began, CancellationToken clientGone)
        {
            var part = new Part(this, run, FirstCommand: Commands.Count, FirstKey: _keyCount);
            Commands.AddRange(run);
            RunLengths.Add(run.Length);
            ClientsGone.Add(clientGone);
            Began = Math.Min(Began, began);
            SizeBytes += bytes;
            _keyCount += Command.CountKeys(run);
            return part;
        }
    }

    // One run in a shared request, with the indexes of its first reply and its first version in the request's result.
    private readonly record struct Part(SharedRequest Request, Command[] Commands, int FirstCommand, int FirstKey)
    {
        private bool HasScript => Array.Exists(Commands, static command => command.Work == CommandWork.Script);

        // Returns the outcome of this run; null if the run must be sent again, because none of its commands was
        // evaluated.
        public RunOutcome? OutcomeIn(RunOutcome shared)
        {
            if (shared.Result is not { } result)
            {
                return shared;
            }

            // The request may have been withdrawn because this script has crashed a primary.
            if (result.Replies is [] && HasScript)
            {
                return RunOutcome.Failed(Withdrawn);
            }

            int answered = Math.Min(Commands.Length, result.Replies.Length - FirstCommand);
            if (answered <= 0)
            {
                return null;
            }

            int keyCount = Command.CountKeys(Commands.AsSpan(0, answered));
            Range own = FirstCommand..(FirstCommand + answered);
            KeyVersion[] versions = result.Versions[FirstKey..(FirstKey + keyCount)];
            KeyVersion[]? otherChanges = HasScript ? result.OtherChanges : null;
            return new RunOutcome(new RunResult(result.Replies[own], versions, otherChanges, result.Times?[own]));
        }
    }
}
