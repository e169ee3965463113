using System.Globalization;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Cluster.Replication.Primary.Costs;

/// <summary>
/// Keeps the commands that have cost this primary most in the last hour, and knows those that run. Only a
/// command's own time counts, so those that have waited for it never displace it. Node scheduler only.
/// </summary>
internal sealed class CostlyCommands(NodeContext context)
{
    private const int MaxCommands = 50;
    private const int MaxProcesses = 1000;
    private const int MaxTextLength = 100; // of the texts from a gateway

    /// <summary>A command that takes less is not kept.</summary>
    public static readonly TimeSpan MinTime = TimeSpan.FromMilliseconds(10);

    private static readonly TimeSpan Retention = TimeSpan.FromHours(1);

    /// <summary>
    /// A command counts as running from this time on. Otherwise SCRIPT KILL could hit any short script of a job queue.
    /// </summary>
    public static readonly TimeSpan MinRunningTime = TimeSpan.FromMilliseconds(100);

    private static readonly TimeSpan MinHoldUp = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan WarningTime = TimeSpan.FromMinutes(3);

    // Otherwise a program that repeats its command would displace all other events.
    private static readonly TimeSpan EventInterval = TimeSpan.FromMinutes(1);

    private readonly Dictionary<Source, Kept> _kept = [];
    private readonly List<(CommandClock Clock, Task Task)> _evaluations = []; // on the command threads

    // By process, the most writes that have waited there for the running large write.
    private readonly Dictionary<Guid, int> _waiting = [];

    private HoldUp? _lastHoldUp;
    private HoldUp? _lastEvent;

    /// <summary>
    /// Names a command that holds up all writes, or has just done so. Each token sees this, so it has neither the key nor
    /// the sender.
    /// </summary>
    public string? Warning
    {
        get
        {
            if (
                Running.Find(static run => !run.Command.IsQuery) is { } run
                && context.TimeSince(run.BeganAt) >= MinHoldUp
            )
            {
                string advice = run.Command.Cost == CostClass.Script ? ", and end it with SCRIPT KILL" : "";
                return $"{Cut(run.Command.Name)} holds up all writes; see 'diststore slow'{advice}";
            }

            return _lastHoldUp is { } last && context.TimeSince(last.EndedAt) < WarningTime
                ? $"{last.Text}; see 'diststore slow'"
                : null;
        }
    }

    /// <summary>The commands that have been running for <see cref="MinRunningTime"/>.</summary>
    public List<CommandRun> Running =>
        [
            .. _evaluations
                .Select(static one => one.Clock.Running is { } current ? new CommandRun(current, one.Task) : null)
                .OfType<CommandRun>()
                .Where(run => context.TimeSince(run.BeganAt) >= MinRunningTime),
        ];

    /// <summary>Returns the name of a command with its token and its connection.</summary>
    public static string Describe(Command command)
    {
        CostlyCommand own = Summarize(command, default, default, waited: 0);
        string token = own.Token is null ? "" : $" of the token {own.Token}";
        return own.Client is null ? own.Name + token : $"{own.Name}{token} from {own.Client} at {own.Process}";
    }

    /// <summary>Waits for an evaluation. Meanwhile a command that takes long is listed, and can be killed.</summary>
    public async Task WatchAsync(CommandClock clock, Task evaluation)
    {
        _evaluations.Add((clock, evaluation));
        try
        {
            await evaluation;
        }
        finally
        {
            _evaluations.Remove((clock, evaluation));
        }
    }

    /// <summary>Counts the writes behind a probe that a large write has refused.</summary>
    public void OnRefused(CommandRequest request)
    {
        if (request.Waiting is var (process, count) && _waiting.Count < MaxProcesses)
        {
            _waiting[process] = Math.Clamp(count, _waiting.GetValueOrDefault(process), int.MaxValue / MaxProcesses);
        }
    }

    /// <summary>Returns the number of the writes that have waited since the last call.</summary>
    public int TakeWaiting()
    {
        int count = _waiting.Values.Sum();
        _waiting.Clear();
        return count;
    }

    /// <summary>
    /// Reports a hold-up if the evaluation of a batch has taken long. On a busy machine, that takes much longer than the
    /// processor time of its slow command.
    /// </summary>
    public void OnEvaluated(CommandRequest request, PipelineResult[] results, TimeSpan evaluation)
    {
        IEnumerable<(Command Command, CommandResult Result)> evaluated = request
            .Pipelines.Zip(results)
            .SelectMany(static pair => pair.First.Zip(pair.Second.Results));
        if (
            evaluation >= MinHoldUp
            && evaluated.FirstOrDefault(static one => one.Result.Time >= MinRunningTime).Command is { } slow
        )
        {
            OnHoldUp(slow, evaluation);
        }
    }

    /// <summary>Adds the commands of a request that have taken long.</summary>
    /// <param name="request">The request.</param>
    /// <param name="results">Its results.</param>
    /// <param name="countWaiting">Returns the number of writes that have waited for one of them; null for queries.</param>
    /// <param name="timePerByte">The time for which a byte of a long command has occupied the disks, in ticks.</param>
    public void Add(
        CommandRequest request,
        PipelineResult[] results,
        Func<int>? countWaiting = null,
        double timePerByte = 0
    )
    {
        for (int p = 0; p < Math.Min(results.Length, request.Pipelines.Length); p++)
        {
            Command[] pipeline = request.Pipelines[p];
            for (int i = 0; i < Math.Min(results[p].Results.Length, pipeline.Length); i++)
            {
                TimeSpan time = results[p].Results[i].Time;
                time += timePerByte > 0 ? TimeSpan.FromTicks((long)(timePerByte * pipeline[i].SizeBytes)) : default;
                if (time >= MinTime)
                {
                    Add(pipeline[i], time, countWaiting, request.IsLarge, results[p].Results[i].IsOverLimit);
                }
            }
        }
    }

    /// <summary>Returns the commands that run, and then the others by their time.</summary>
    public CostlyCommand[] Read()
    {
        RemoveOld();
        IEnumerable<CostlyCommand> running = Running.Select(run =>
        {
            TimeSpan time = context.TimeSince(run.BeganAt);
            int waited = run.Command.IsQuery ? 0 : _waiting.Values.Sum();
            return Summarize(run.Command, context.UtcNow - time, time, waited) with { Running = true };
        });
        return
        [
            .. running,
            .. _kept.Values.Select(static kept => kept.Sum).OrderByDescending(static sum => sum.Milliseconds),
        ];
    }

    private static CostlyCommand Summarize(Command command, DateTimeOffset at, TimeSpan time, int waited) =>
        new(
            at.UtcDateTime,
            Cut(command.Name)!,
            command.AllKeys is [string key, ..] && !SystemKeys.IsSystem(key) ? key : null,
            Cut(command.Writer),
            Cut(command.Origin?.Client),
            Cut(command.Origin?.Process),
            Runs: 1,
            (long)time.TotalMilliseconds,
            waited
        );

    private static string? Cut(string? text) => text?.Length > MaxTextLength ? text[..MaxTextLength] : text;

    private void Add(Command command, TimeSpan time, Func<int>? countWaiting, bool isLarge, bool isOverLimit)
    {
        CostlyCommand run = Summarize(command, context.UtcNow, time, countWaiting?.Invoke() ?? 0);
        var source = new Source(run.Name, run.Key, run.Token, run.Client?[..Math.Max(0, run.Client.LastIndexOf(':'))]);
        int firstAttempts = isOverLimit && !isLarge ? 1 : 0;
        if (_kept.TryGetValue(source, out Kept kept) && context.TimeSince(kept.EndedAt) < Retention)
        {
            bool isSecondAttempt = isLarge && kept.FirstAttempts > 0;
            firstAttempts += kept.FirstAttempts - (isSecondAttempt ? 1 : 0);
            run = run with
            {
                Runs = kept.Sum.Runs + (isSecondAttempt ? 0 : 1),
                Milliseconds = kept.Sum.Milliseconds + run.Milliseconds,
                Waited = kept.Sum.Waited + run.Waited,
            };
        }

        // The newest stays, even if it is the cheapest. Otherwise it could never add up its runs.
        RemoveOld();
        if (_kept.Count >= MaxCommands && !_kept.ContainsKey(source))
        {
            _kept.Remove(_kept.MinBy(static pair => pair.Value.Sum.Milliseconds).Key);
        }

        _kept[source] = new Kept(run, context.Timestamp, firstAttempts);
    }

    private void OnHoldUp(Command command, TimeSpan time)
    {
        string effect = string.Create(
            CultureInfo.InvariantCulture,
            $"has held up all writes for {time.TotalSeconds:F1} s"
        );
        _lastHoldUp = new HoldUp($"{Cut(command.Name)} {effect}", time, context.Timestamp);
        if (_lastEvent is not { } last || context.TimeSince(last.EndedAt) >= EventInterval || time > 2 * last.Time)
        {
            _lastEvent = _lastHoldUp;
            context.Events.WritesHeldUp($"{Describe(command)} {effect}");
        }
    }

    private void RemoveOld()
    {
        foreach ((Source source, Kept kept) in _kept)
        {
            if (context.TimeSince(kept.EndedAt) >= Retention)
            {
                _kept.Remove(source);
            }
        }
    }

    private sealed record Source(string Name, string? Key, string? Token, string? Machine);

    // FirstAttempts counts the runs that have exceeded a limit, and have not gone on as a large command yet.
    private readonly record struct Kept(CostlyCommand Sum, long EndedAt, int FirstAttempts);

    private sealed record HoldUp(string Text, TimeSpan Time, long EndedAt);
}
