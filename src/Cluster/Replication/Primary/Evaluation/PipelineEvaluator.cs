using System.Text;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>
/// Passes the commands of one batch or one query to the command engine, until their time or their bytes are used up.
/// One thread at a time.
/// </summary>
/// <param name="keys">The key space that the commands read and change.</param>
/// <param name="context">The node's services. Only the thread-safe ones are used.</param>
/// <param name="hasTimeLimit">False if all commands are known to be quick.</param>
/// <param name="mayEvaluateLonger">For a batch: returns true while no other request waits for it. Thread-safe.</param>
internal sealed class PipelineEvaluator(
    KeySpace keys,
    NodeContext context,
    bool hasTimeLimit,
    Func<bool>? mayEvaluateLonger = null
)
{
    private const int MaxUntimedWork = 32 * KeySpace.CheapWork; // takes about MaxTime
    private const int MaxTrialWork = 8 * KeySpace.CheapWork;

    // The idempotency record of a write keeps all replies. So the queries behind it may reply only this much.
    private const int MaxQueryReplyBytes = 4 << 10;

    // No further command begins after this time, so that other requests get their share. The rest of a pipeline must
    // be sent again and costs another fsync. So a batch that delays no other request gets more time.
    private static readonly TimeSpan MaxTime = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan MaxExtendedTime = TimeSpan.FromMilliseconds(40);

    // A script that can be killed has taken this long, so its kill gets an idempotency record.
    private static readonly TimeSpan LongTime = CostlyCommands.MinRunningTime;

    private static readonly TimeSpan FailedTaskDelay = TimeSpan.FromMinutes(1);

    private readonly long _beganAt = context.Timestamp;
    private long _replyBytes;
    private KeyReporter? _reporter; // null until a request needs reports

    /// <summary>True if the commands get only little work. If one needs more, the caller discards the whole batch.</summary>
    public bool IsTrial { get; init; }

    /// <summary>True if a command of a trial has needed more work, or the disk.</summary>
    public bool HasFailedTrial { get; private set; }

    /// <summary>True if no further command may begin.</summary>
    public bool IsFull =>
        HasFailedTrial
        || keys.UsedBytes + _replyBytes >= Command.MaxBytes
        || keys.StoredBytes >= keys.Room.BatchBytes
        || IsTimeUp;

    /// <summary>True if the commands so far have taken so long that none of them should be evaluated twice.</summary>
    public bool HasTakenLong => hasTimeLimit && context.TimeSince(_beganAt) >= LongTime;

    private bool IsTimeUp => hasTimeLimit ? context.TimeSince(_beganAt) >= TimeLimit : keys.Work >= MaxUntimedWork;

    private long MaxWork => IsTrial ? MaxTrialWork : long.MaxValue;

    private TimeSpan TimeLimit => mayEvaluateLonger?.Invoke() == true ? MaxExtendedTime : MaxTime;

    /// <summary>Runs an evaluation on a snapshot of the store. Without a thread, the caller runs it.</summary>
    public static async Task RunOnAsync(
        ICommandThread? thread,
        NodeContext context,
        KeySpace keys,
        Action<PipelineEvaluator> evaluate,
        Func<Task>? handOver = null,
        Func<bool>? mayEvaluateLonger = null
    )
    {
        using IKeyReader snapshot = context.Store.OpenSnapshot();
        keys.Store = snapshot;
        if (thread is null)
        {
            Run();
        }
        else
        {
            await thread.RunAsync(Run, keys.Clock, handOver);
        }

        void Run() => evaluate(new PipelineEvaluator(keys, context, hasTimeLimit: true, mayEvaluateLonger));
    }

    /// <summary>
    /// Evaluates the first command, and further ones until <see cref="IsFull"/>. The results have no versions yet.
    /// </summary>
    /// <param name="request">The request.</param>
    /// <param name="batch">The batch that gets the entries of transactions; null for a query.</param>
    public PipelineResult[] Evaluate(CommandRequest request, BatchBuilder? batch = null)
    {
        if (request.NeedsKeyReports)
        {
            _reporter ??= new KeyReporter(keys);
        }

        var results = new List<PipelineResult>(request.Pipelines.Length);
        foreach (Command[] pipeline in request.Pipelines)
        {
            results.Add(Evaluate(pipeline, request, batch));
            if (IsFull)
            {
                break;
            }
        }

        return [.. results];
    }

    /// <summary>
    /// Returns the results with the present versions of their keys. A request with <see cref="Attempt.Fence"/> can have
    /// fewer pipelines than the replayed results.
    /// </summary>
    public PipelineResult[] WithVersions(CommandRequest request, PipelineResult[] results) =>
        [.. request.Pipelines.Zip(results, WithVersions)];

    private PipelineResult WithVersions(Command[] pipeline, PipelineResult result)
    {
        if (pipeline is [Transaction])
        {
            return result; // its reply has them
        }

        var versions = new List<KeyVersion>(pipeline.Length);
        for (int i = 0; i < Math.Min(pipeline.Length, result.Results.Length); i++)
        {
            AddVersions(pipeline[i].AllKeys, versions);
            AddVersions(result.Results[i].OtherKeys, versions);
        }

        if (versions.Count <= Command.MaxKeys && pipeline is not [ContinueFlush])
        {
            return result with
            {
                Versions = [.. versions],
                Report = _reporter?.ReportOf(pipeline, result.Results.Length),
            };
        }

        CommandResult[] results = [.. result.Results.Select(static command => command with { OtherKeys = null })];
        return result with { Results = results, HasManyKeys = true };
    }

    private void AddVersions(ReadOnlySpan<string> names, List<KeyVersion> versions)
    {
        foreach (string key in names)
        {
            versions.Add(new KeyVersion(key, keys.StoredVersionOf(key)));
        }
    }

    private PipelineResult Evaluate(Command[] pipeline, CommandRequest request, BatchBuilder? batch)
    {
        int messagesBefore = keys.Messages.Count;
        int queryReplyBytes = 0;
        string? waitReason = null;
        var results = new List<CommandResult>(pipeline.Length);
        foreach (Command command in pipeline)
        {
            bool hasRoom = results.Count == 0 || !IsFull || MayFollowInFullBatch(pipeline[results.Count - 1], command);
            waitReason = command.IsPublish && keys.IsBacklogFull ? RefusalText.BacklogFull : null;
            if (!hasRoom || waitReason is not null)
            {
                break;
            }

            // A costly read must not hold up a batch. It ends its pipeline, so that no later write overtakes it.
            bool isQueryInBatch = keys.QueryTimeLimit is null && command.IsQuery;
            if (keys.QueryTimeLimit is null)
            {
                keys.MaxWork = isQueryInBatch ? keys.Work + KeySpace.CheapWork : MaxWork;
            }

            CommandResult result = Execute(command, request.MaxBytes, batch);
            _reporter?.OnExecuted(pipeline, results.Count, request.NeedsKeyReports);
            queryReplyBytes += isQueryInBatch ? result.Reply?.Length ?? 0 : 0;
            if (
                result.Status is CommandStatus.TooCostly or CommandStatus.MustWait
                || queryReplyBytes > MaxQueryReplyBytes
            )
            {
                HasFailedTrial |= IsTrial && result.Status == CommandStatus.TooCostly;
                waitReason = result.Status == CommandStatus.MustWait ? Encoding.UTF8.GetString(result.Reply!) : null;
                break;
            }

            results.Add(result);
            _replyBytes += result.Reply!.Length;
            if (result.IsOverLimit)
            {
                break;
            }
        }

        bool hasPublished = keys.Messages.Count > messagesBefore;
        return new PipelineResult([.. results], Versions: [], hasPublished ? keys.FirstPosition : null)
        {
            WaitReason = waitReason,
        };
    }

    // Light commands on one key give one entry, however many they are. If they were split, each SETBIT of a pipeline
    // could write a long string again, in a batch of its own.
    private bool MayFollowInFullBatch(Command previous, Command next) =>
        previous is { Cost: CostClass.Light, AllKeys: [string key] }
        && next is { Cost: CostClass.Light, AllKeys: [string nextKey] }
        && key == nextKey
        && _replyBytes < Write.LargeWriteBytes
        && !IsTimeUp;

    private CommandResult Execute(Command command, long maxValueBytes, BatchBuilder? batch)
    {
        int messageIndex = keys.Messages.Count;
        keys.BeginCommand(maxValueBytes, command.Writer);
        keys.Clock.Running = hasTimeLimit ? new RunningCommand(command, context.Timestamp) : null;
        bool hasOtherKeys = command.WritesOtherKeys;
        keys.ChangedKeys = hasOtherKeys || _reporter is not null ? [] : null;
        keys.QueriedKeys = hasOtherKeys && _reporter is not null ? [] : null;
        CommandResult result = command switch
        {
            Transaction own => context.Runner.Run(own, keys, new TransactionEvaluator(batch!, keys, own).Evaluate),
            ResumeTask resume => Resume(resume),
            _ => context.Runner.Run(command, keys),
        };
        return result with
        {
            MessageIndex = command.IsPublish && result.Status == CommandStatus.Ok ? messageIndex : null,
            Time = hasTimeLimit ? keys.Clock.Read() : default,
            OtherKeys = hasOtherKeys ? OtherKeysOf(command) : null,
            IsOverLimit = result.IsOverLimit && context.Settings.LargeLimits is not null,
        };
    }

    private string[] OtherKeysOf(Command command) =>
        keys.ChangedKeys!.Count == 0 ? [] : [.. keys.ChangedKeys.Except(command.AllKeys)];

    private CommandResult Resume(ResumeTask command)
    {
        // A task bounds its own steps. A limit could stop it for good, because an operator can lower the limit for
        // values.
        keys.MaxValueBytes = int.MaxValue;
        string key = SystemKeys.OfTask(command.Kind, command.Id);

        // A pop may have been extended while its requeue waited. Other tasks go on, or steady writes could starve them.
        bool isExtended = command.Kind == TaskKind.RequeuePop && keys.Find(key)?.ExpiresAt > command.DueThrough;
        if (isExtended || keys.StateOf(key, needsValue: true).Value is not { } state)
        {
            return new CommandResult(CommandStatus.Ok, Reply: []);
        }

        var task = new DeferredTask(command.Kind, command.Id, state);
        CommandResult result = context.Runner.Run(command, keys, () => Step(task));
        if (result.Status == CommandStatus.Ok)
        {
            return result;
        }

        keys.Defer(task, FailedTaskDelay);
        if (result.ReadError() is { } error)
        {
            context.Log.TaskFailed(error);
        }

        return CommandResult.OfError("ERR the task has failed, and is repeated later");
    }

    private CommandResult Step(DeferredTask task)
    {
        keys.DeleteExisting(SystemKeys.OfTask(task.Kind, task.Id));
        if (context.Services.Commands!.Resume(task, keys, context.Log) is { } next)
        {
            keys.Defer(task with { State = next });
        }

        if (task.Kind == TaskKind.RequeuePop)
        {
            context.Instruments.PopRequeued();
        }

        return new CommandResult(CommandStatus.Ok, Reply: []);
    }
}
