using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Scripts;

/// <summary>
/// Runs the scripts of a process in rounds. A round loads keys from the primary, evaluates scripts here, and commits
/// their changes unless a key has changed meanwhile; then it is repeated. Scripts with the same first key share a
/// round. Otherwise only one of the clients of a hot key would win each round. Thread-safe.
/// </summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A semaphore without a wait handle has nothing to dispose of."
)]
internal sealed class ScriptRunner(Backend backend)
{
    /// <summary>The number of rounds in progress. Each holds up to 4 MiB of loaded values. Further ones wait.</summary>
    public const int MaxRounds = 64;

    private const string TooBusy =
        "no primary answered in time, too many scripts are waiting, or other clients kept changing the keys";

    // No script begins later, so that there is time to commit it.
    private static readonly TimeSpan LastStart = Backend.MaxWait - TimeSpan.FromMilliseconds(500);

    private readonly SemaphoreSlim _rounds = new(MaxRounds);

    // By first key; locks itself and its lists.
    private readonly Dictionary<string, List<Job>> _waiting = new(StringComparer.Ordinal);
    private long _repeats; // interlocked

    /// <summary>The number of times that a script was evaluated in vain, because one of its keys had changed.</summary>
    public long Repeats => Interlocked.Read(ref _repeats);

    /// <summary>
    /// Runs the first commands of a client, at least one. They are scripts, or transactions with scripts.
    /// </summary>
    /// <param name="commands">The commands, with EVAL in the place of EVALSHA.</param>
    /// <param name="began">The timestamp at which they began.</param>
    /// <param name="clientGone">Shortens their wait to <see cref="Backend.MaxWaitWithoutClient"/>.</param>
    public Task<RunOutcome> RunAsync(Command[] commands, long began, CancellationToken clientGone = default)
    {
        var job = new Job(commands, began, clientGone);
        string? key = commands[0].AllKeys.FirstOrDefault();
        List<Job> jobs = [job];
        lock (_waiting)
        {
            if (key is not null && !_waiting.TryAdd(key, jobs))
            {
                _waiting[key].Add(job);
                return job.Task;
            }
        }

        _ = ServeAsync(key, jobs);
        return job.Task;
    }

    /// <summary>Returns the error of a script that cannot run, or null.</summary>
    public async Task<string?> CompileAsync(byte[] source, long began)
    {
        string? error = Errors.NothingDone(TooBusy);
        return await InRoundAsync(began, async () =>
            error = await backend.WithinMaxWaitAsync<string?>(new(LuaThreads.RunAsync(Compile)), began, error)
        ) ?? error;

        string? Compile(LuaSandbox lua) => lua.Compile(source);
    }

    // Returns the first commands of the first jobs, within the bounds of a run. After a failed round, only those that
    // need no other keys than the very first: they can succeed whatever happens to the other keys.
    private static List<(Job Job, Command Command)> Take(List<Job> jobs, bool hasFailed, out string[] keys)
    {
        var round = new List<(Job, Command)>();
        HashSet<string> all = [.. jobs[0].Commands[0].AllKeys];
        int bytes = 0;
        foreach (
            (Job job, Command command) in jobs.SelectMany(static job => job.Commands.Select(command => (job, command)))
        )
        {
            bytes += command.SizeBytes;
            if (
                round.Count > 0
                && (
                    bytes > Pipeline.MaxBytes
                    || all.Count + command.KeyCount > MultiGetRequest.MaxKeys
                    || (hasFailed && !command.AllKeys.All(all.Contains))
                )
            )
            {
                break;
            }

            round.Add((job, command));
            all.UnionWith(command.AllKeys);
        }

        keys = [.. all];
        return round;
    }

    private async Task ServeAsync(string? key, List<Job> jobs)
    {
        for (bool hasFailed = false; ; )
        {
            List<(Job Job, Command Command)> round;
            string[] keys;
            lock (_waiting)
            {
                jobs.FindAll(IsLate)
                    .ForEach(static job => job.TrySetResult(new RunOutcome(null, Errors.NothingDone(TooBusy))));
                jobs.RemoveAll(static job => job.Task.IsCompleted);
                if (jobs.Count == 0)
                {
                    _ = key is not null && _waiting.Remove(key);
                    return;
                }

                round = Take(jobs, hasFailed, out keys);
            }

            if (
                await InRoundAsync(round[0].Job.Began, async () => hasFailed = !await RunRoundAsync(round, keys)) is
                { } bug
            )
            {
                round.ForEach(one => one.Job.TrySetResult(new RunOutcome(null, bug)));
            }
        }
    }

    // Does the work, unless no round ends in time. Returns the error for an exception, or null.
    private async Task<string?> InRoundAsync(long began, Func<Task> work)
    {
        TimeSpan left = LastStart - backend.Time.GetElapsedTime(began);
        if (left <= TimeSpan.Zero || !await _rounds.WaitAsync(left))
        {
            return null;
        }

        try
        {
            await work();
            return null;
        }
        catch (Exception exception)
        {
            return Errors.Internal(exception);
        }
        finally
        {
            _rounds.Release();
        }
    }

    // Ends some of the jobs. Returns false if the keys were too large, or have changed.
    private async Task<bool> RunRoundAsync(List<(Job Job, Command Command)> round, string[] keys)
    {
        Job first = round[0].Job;
        var loaded = new KeySpace([], backend.Time.GetUtcNow(), backend.MaxValueBytes);
        if (keys.Length > 0)
        {
            RunOutcome load = await backend.Runs.LoadForScriptsAsync(InternalCommands.Load(keys), first.Began);
            if (load.Result is not { Replies: [[(byte)'+', ..] reply] })
            {
                // The first command fails, unless the keys of the others may be the cause.
                _ =
                    (load.Result is null || keys.Length == round[0].Command.AllKeys.Distinct().Count())
                    && first.TrySetResult(load);
                return false;
            }

            loaded = InternalCommands.ReadLoaded(keys, reply, backend.MaxValueBytes);
        }

        List<byte[]> replies = await backend.WithinMaxWaitAsync<List<byte[]>>(
            new(LuaThreads.RunAsync(lua => IsLate(first) ? [] : Evaluate(round, loaded, lua))),
            first.Began,
            late: []
        );
        if (replies.Count == 0)
        {
            return true;
        }

        // Without changes, the scripts took effect when their keys were loaded.
        RunOutcome? failure = null;
        if (loaded.Changes.Count > 0)
        {
            // The keys of a transaction itself are the watched ones.
            string[] watched =
            [
                .. round
                    .Take(replies.Count)
                    .SelectMany(static one => one.Command.Parts is null ? [] : one.Command.Keys),
            ];
            RunOutcome commit = await backend.Runs.SendAsync(
                [InternalCommands.Commit(loaded, watched)],
                mayWrite: true,
                began: first.Began
            );
            if (commit.Result is { Replies: [[(byte)':', (byte)'0', ..]] })
            {
                Interlocked.Add(ref _repeats, replies.Count);
                return false;
            }

            failure =
                commit.Result is null ? commit
                : commit.Result.Replies[0] is not [(byte)':', ..]
                    ? new RunOutcome(null, Errors.UnknownOutcome("the primary's reply was lost"))
                : null;
        }

        foreach (
            IGrouping<Job, byte[]> job in round
                .Zip(replies)
                .GroupBy(static one => one.First.Job, static one => one.Second)
        )
        {
            job.Key.TrySetResult(failure ?? new RunOutcome(new RunResult([.. job], [])));
        }

        return true;
    }

    // Evaluates the first command, and further ones until the round has taken long or is large.
    private List<byte[]> Evaluate(List<(Job Job, Command Command)> round, KeySpace keys, LuaSandbox lua)
    {
        var replies = new List<byte[]>();
        long began = backend.Time.GetTimestamp(),
            bytes = 0;
        while (
            replies.Count < round.Count
            && (
                replies.Count == 0
                || (
                    bytes + keys.UsedBytes < Pipeline.MaxBytes
                    && backend.Time.GetElapsedTime(began) < LuaSandbox.MaxTime / 4
                )
            )
        )
        {
            keys.BeginCommand();
            lua.StartClock();
            replies.Add(CommandEvaluator.Evaluate(round[replies.Count].Command, keys, lua));
            bytes += replies[^1].Length;
        }

        return replies;
    }

    private bool IsLate(Job job) =>
        backend.Time.GetElapsedTime(job.Began) >= (job.HasClient ? LastStart : Backend.MaxWaitWithoutClient);

    private sealed class Job(Command[] commands, long began, CancellationToken clientGone)
        : TaskCompletionSource<RunOutcome>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public Command[] Commands => commands;

        public long Began => began;

        public bool HasClient => !clientGone.IsCancellationRequested;
    }
}
