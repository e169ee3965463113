using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using Diststore.RedisApi.Cluster;

namespace Diststore.RedisApi.Sessions;

/// <summary>
/// Keeps the commands of one client in their order, and groups consecutive ones into one read, query or write.
/// Each group waits until the previous one is answered; otherwise it could overtake that one. Not thread-safe.
/// </summary>
internal sealed class CommandQueue(Session session)
{
    /// <summary>The limit for the commands of one group, and for unsent replies, in bytes.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>The number of commands after which a connection yields to other connections.</summary>
    public const int MaxCommandsAtOnce = 100;

    // Limits the KeySpace.Work of reads that this process evaluates at once, besides one scan of their values. It is
    // enough for all elements of an inline collection.
    private const int MaxLocalWork = 4 * KeySpace.CheapWork;

    private readonly Queue<QueuedCommand> _commands = new();

    public bool IsEmpty => _commands.Count == 0;

    /// <summary>
    /// True if a further command could join the first one's group. Adding any other command would only waste memory,
    /// because the reply of a handler can be hundreds of times as large as its request.
    /// </summary>
    public bool WantsMore => SizeBytes < MaxBytes && !_commands.Peek().IsFinished;

    private int SizeBytes { get; set; }

    private RedisServices Services => session.Services;

    // WATCH and CLIENT TRACKING report only later changes, so their client would not notice a stale cached entry.
    private bool NeedsStrongReads =>
        !session.UsesLocalCache || session.Watched.Count > 0 || session.Tracking is not null;

    public void Add(QueuedCommand command)
    {
        command.IsStrong = NeedsStrongReads;
        _commands.Enqueue(command);
        SizeBytes += command.SizeBytes;
    }

    /// <summary>Removes the first command if it is finished.</summary>
    public bool TryTakeFinished([NotNullWhen(true)] out QueuedCommand? command)
    {
        if (!_commands.TryPeek(out command) || !command.IsFinished)
        {
            return false;
        }

        _commands.Dequeue();
        SizeBytes -= command.SizeBytes;
        if (IsEmpty && _commands.Capacity > 2 * MaxCommandsAtOnce)
        {
            _commands.TrimExcess();
        }

        return true;
    }

    /// <summary>Finishes at least the first command, unless that needs a further attempt.</summary>
    public ValueTask ExecuteAsync()
    {
        QueuedCommand first = _commands.Peek();
        if (first.IsFinished)
        {
            return default;
        }

        if (session.HasFailed || session.Pipelines.IsAbandoned)
        {
            Fail(Collect(static _ => true), Failure.EarlierFailed);
            return default;
        }

        return IsLocalRead(first) ? ReadAsync(first) : SendAsync(first);
    }

    private static bool IsGet(QueuedCommand command) => command.Spec!.Name == "get";

    private static string[] KeysOf(List<QueuedCommand> group)
    {
        var keys = new List<string>(group.Count);
        foreach (QueuedCommand command in group)
        {
            keys.AddRange(command.Keys.AsSpan());
        }

        return [.. keys];
    }

    // Returns whether this process may evaluate a command on the entries of its keys. A strong read that needs only
    // their headers, or a part of a value, is a query instead, so that no value travels. So is a read whose keys are
    // tracked, because only a query reports the timeline, and the version of a deleted key.
    private bool IsLocalRead(QueuedCommand command)
    {
        CommandFlags flags = command.Data!.Flags;
        bool needsWholeValues = flags.HasFlag(CommandFlags.ReadsValues) && !flags.HasFlag(CommandFlags.ReadsPart);
        return (flags & (CommandFlags.Write | CommandFlags.ReadAtPrimary)) == 0
            && session.Tracking is not { IsBroadcast: false }
            && command.Keys.Length is > 0 and <= MultiGetRequest.MaxKeys
            && (!command.IsStrong || needsWholeValues);
    }

    // A write goes to the primary with all commands after it. A query takes only further queries along. The primary may
    // evaluate only the first commands; the others stay for the next group.
    private async ValueTask SendAsync(QueuedCommand first)
    {
        if (first.IsOverLimit || Services.IsLarge(first.Data!))
        {
            await SendLargeAsync(first);
            return;
        }

        List<QueuedCommand> group = first.Data!.IsQuery
            ? Collect(static next => next.Data!.IsQuery)
            : Collect(static _ => true);
        Command[] pipeline = [.. group.Select(static command => command.Data!)];
        PipelineOutcome outcome = await session.Pipelines.SendAsync(pipeline, first.Wait);
        if (outcome.Result is not { } result)
        {
            Fail(group, outcome.Failure!);
            return;
        }

        for (int i = 0; i < result.Results.Length; i++)
        {
            group[i].IsOverLimit = result.Results[i].IsOverLimit;
            group[i].Result = group[i].IsOverLimit ? null : result.Results[i];
            group[i].IsForwarded = true;
        }
    }

    private async ValueTask SendLargeAsync(QueuedCommand command)
    {
        command.IsForwarded = true;
        command.Wait ??= session.Pipelines.BeginWait(command.Data!);
        PipelineOutcome outcome = await session.Pipelines.SendAsync([command.Data!], command.Wait, isLarge: true);
        if (outcome.Result is { } result)
        {
            command.Result = result.Results[0];
        }
        else if (!outcome.IsPostponed)
        {
            Fail([command], outcome.Failure!);
        }
        else
        {
            // Another large command runs, and may leave less work for this one. So the next attempt is a normal one.
            command.IsOverLimit = false;
        }
    }

    // Reads the keys of consecutive commands in one call, so that strong reads see one state. With concurrent calls, a
    // later command could see an older state than an earlier one.
    private async ValueTask ReadAsync(QueuedCommand first)
    {
        // A single GET through the local cache can use the who-has query.
        if (!first.IsStrong && IsGet(first))
        {
            ReadResult read = await Services.Cluster.GetAsync(first.Keys[0], options: default, session.Pipelines);
            if (Accept(first, read))
            {
                FinishGet(first, read.Entry);
            }

            return;
        }

        List<QueuedCommand> group = Collect(IsLocalRead, maxKeys: MaxCommandsAtOnce);
        string[] keys = group.Count == 1 ? first.Keys : KeysOf(group);

        // A strong read never uses the local cache. NoStore also keeps the read from filling it.
        var request = new MultiGetRequest(keys, new ReadOptions(IsStrong: first.IsStrong, NoStore: first.IsStrong));
        MultiGetResult result = await Services.Cluster.ReadManyAsync(request, session.Pipelines);
        if (!Accept(first, result.Read))
        {
            return;
        }

        long work = Evaluate(group, result.Entries);
        if (!first.IsFinished)
        {
            await SendAsync(first);
        }
        else if (work > KeySpace.CheapWork)
        {
            await Services.YieldAsync();
        }
    }

    // Returns whether a read has succeeded. Otherwise fails the command.
    private bool Accept(QueuedCommand command, in ReadResult read)
    {
        command.IsForwarded = !read.IsHitAt(Services.Name);
        if (!MultiGetResult.IsKnown(read))
        {
            Fail([command], Failure.NothingDone(read.Detail));
        }

        return !command.IsFinished;
    }

    // Evaluates the first commands on the entries of their keys, and returns the work. The entries can end early,
    // because a read has a size limit. The other commands read their keys again later.
    private long Evaluate(List<QueuedCommand> group, IReadOnlyList<Entry?> entries)
    {
        int next = 0;
        int replyBytes = 0;
        long work = 0;
        foreach (QueuedCommand command in group)
        {
            bool isAtLimit =
                next > 0 && (work > MaxLocalWork || replyBytes >= MaxBytes || !session.Client.TryHold(2 * replyBytes));
            if (isAtLimit || next + command.Keys.Length > entries.Count)
            {
                break;
            }

            if (IsGet(command))
            {
                FinishGet(command, entries[next]);
            }
            else
            {
                work += Evaluate(command, entries.Skip(next));
            }

            if (!command.IsFinished)
            {
                break;
            }

            command.IsForwarded = group[0].IsForwarded;
            next += command.Keys.Length;
            replyBytes += command.Result?.Reply?.Length ?? 0;
        }

        return work;
    }

    // Leaves the command unfinished if it needs the B+tree pages of a collection, or is too costly.
    private long Evaluate(QueuedCommand command, IEnumerable<Entry?> entries)
    {
        var states = new Dictionary<string, KeyState>(command.Keys.Length);
        long valueBytes = 0;
        foreach ((string key, Entry? entry) in command.Keys.Zip(entries))
        {
            if (entry?.Format.Tree is not null && command.Data!.Flags.HasFlag(CommandFlags.Pages))
            {
                return 0;
            }

            if (states.TryAdd(key, KeyState.Of(entry)))
            {
                valueBytes += entry?.Value!.Length ?? 0;
            }
        }

        // Reads that need the current time run at the primary.
        var keys = new KeySpace(states, now: default, Services.Cluster.Time, Services.Random.Next())
        {
            MaxValueBytes = Services.MaxValueBytes,
            MaxWork = MaxLocalWork + valueBytes,
        };
        CommandResult result = Services.Runner.Run(command.Data!, keys);
        command.Result = result.Status == CommandStatus.TooCostly || result.IsOverLimit ? null : result;
        return keys.Work;
    }

    // The most frequent command bypasses the engine.
    private static void FinishGet(QueuedCommand command, Entry? entry)
    {
        if (CollectionValues.KindOf(entry?.Format) != ValueKind.String)
        {
            command.Failure = new Failure(Errors.WrongType);
            return;
        }

        int hits = entry is null ? 0 : 1;
        command.Result = new CommandResult(CommandStatus.Ok, entry?.Value, Hits: hits, Misses: 1 - hits);
        command.HasBareValue = true;
    }

    // Returns the first command, and the following ones that belong to its group and fit. A finished command does not
    // end a group.
    private List<QueuedCommand> Collect(Func<QueuedCommand, bool> belongs, int maxKeys = MultiGetRequest.MaxKeys)
    {
        var group = new List<QueuedCommand>(Math.Min(_commands.Count, MaxCommandsAtOnce));
        int bytes = 0;
        int keys = 0;
        foreach (QueuedCommand command in _commands)
        {
            if (command.IsFinished)
            {
                continue;
            }

            bytes += command.SizeBytes;
            keys += command.Data!.AllKeys.Length;
            if (group.Count > 0 && (!belongs(command) || bytes > MaxBytes || keys > maxKeys))
            {
                break;
            }

            group.Add(command);
        }

        return group;
    }

    private void Fail(List<QueuedCommand> group, Failure failure)
    {
        session.HasFailed |= failure.IsClusterFailure;
        group.ForEach(command => command.Failure = failure);
    }
}
