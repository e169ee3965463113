using System.Globalization;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Cluster.Replication.Primary.Costs;

/// <summary>
/// Keeps the commands that have cost this primary most in the last hour, and knows the large ones that run. Only a
/// command's own time counts, so those that have waited for it never displace it. Node scheduler only.
/// </summary>
internal sealed class CostlyCommands(NodeContext context)
{
    private const int MaxCommands = 50;
    private const int MaxWaitingClients = 100_000;
    private const int MaxTextLength = 100; // of the texts from a gateway

    /// <summary>A command that takes less is not kept.</summary>
    public static readonly TimeSpan MinTime = TimeSpan.FromMilliseconds(10);

    private static readonly TimeSpan Retention = TimeSpan.FromHours(1);
    private static readonly TimeSpan MinHoldUp = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan WarningTime = TimeSpan.FromMinutes(3);

    // Otherwise a program that repeats its command would displace all other events.
    private static readonly TimeSpan EventInterval = TimeSpan.FromMinutes(1);

    private readonly Dictionary<Source, (CostlyCommand Sum, long EndedAt)> _kept = [];
    private readonly List<Run> _running = [];

    // The connections that the running large write has refused. Each repeats its write, so refusals count no writes.
    private readonly HashSet<CommandOrigin> _waiting = [];

    private HoldUp? _lastHoldUp;
    private HoldUp? _lastEvent;

    /// <summary>Names a command that holds up all writes, or has just done so. It has no key, which can be a secret.</summary>
    public string? Warning
    {
        get
        {
            if (
                _running.Find(static run => !run.Command.IsQuery) is { } run
                && context.TimeSince(run.BeganAt) >= MinHoldUp
            )
            {
                string advice = run.Command.Cost == CostClass.Script ? ", and end it with SCRIPT KILL" : "";
                return $"{Describe(run.Command)} holds up all writes; see 'diststore slow'{advice}";
            }

            return _lastHoldUp is { } last && context.TimeSince(last.EndedAt) < WarningTime
                ? $"{last.Text}; see 'diststore slow'"
                : null;
        }
    }

    /// <summary>Returns the name of a command with its token and its connection.</summary>
    public static string Describe(Command command)
    {
        CostlyCommand own = Summarize(command, default, default, waited: 0);
        string token = own.Token is null ? "" : $" of the token {own.Token}";
        return own.Client is null ? own.Name + token : $"{own.Name}{token} from {own.Client} at {own.Process}";
    }

    /// <summary>Runs the evaluation of a request. Meanwhile a large command is listed, and can be killed.</summary>
    public Task RunAsync(CommandRequest request, CommandClock clock, Func<Task> evaluate) =>
        request is { IsLarge: true, Pipelines: [[Command large]] }
            ? RunLargeAsync(new(large, clock, context.Timestamp), evaluate)
            : evaluate();

    /// <summary>Counts the clients of a request that waits for a large write.</summary>
    public void OnRefused(CommandRequest request) =>
        _waiting.UnionWith(
            request
                .Commands.Select(static one => one.Origin)
                .OfType<CommandOrigin>()
                .Take(MaxWaitingClients - _waiting.Count)
        );

    /// <summary>Returns the number of the clients that have waited since the last call.</summary>
    public int TakeWaiting()
    {
        int count = _waiting.Count;
        _waiting.Clear();
        return count;
    }

    /// <summary>Stops the large scripts, and returns their number. Others end within a second anyway.</summary>
    public int KillScripts()
    {
        List<Run> scripts = _running.FindAll(static run => run.Command.Cost == CostClass.Script);
        scripts.ForEach(static run => run.Clock.Kill());
        return scripts.Count;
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
                    Add(pipeline[i], time, countWaiting);
                }
            }
        }
    }

    /// <summary>Returns the commands that run, and then the others by their time.</summary>
    public CostlyCommand[] Read()
    {
        RemoveOld();
        IEnumerable<CostlyCommand> running = _running.Select(run =>
        {
            TimeSpan time = context.TimeSince(run.BeganAt);
            int waited = run.Command.IsQuery ? 0 : _waiting.Count;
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

    private async Task RunLargeAsync(Run run, Func<Task> evaluate)
    {
        _running.Add(run);
        try
        {
            await evaluate();
        }
        finally
        {
            _running.Remove(run);
        }
    }

    private void Add(Command command, TimeSpan time, Func<int>? countWaiting)
    {
        CostlyCommand run = Summarize(command, context.UtcNow, time, countWaiting?.Invoke() ?? 0);
        var source = new Source(run.Name, run.Key, run.Token, run.Client?[..Math.Max(0, run.Client.LastIndexOf(':'))]);
        if (
            _kept.TryGetValue(source, out (CostlyCommand Sum, long EndedAt) kept)
            && context.TimeSince(kept.EndedAt) < Retention
        )
        {
            run = run with
            {
                Runs = kept.Sum.Runs + 1,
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

        _kept[source] = (run, context.Timestamp);
        if (countWaiting is not null && time >= MinHoldUp)
        {
            OnHoldUp(command, time);
        }
    }

    private void OnHoldUp(Command command, TimeSpan time)
    {
        string text = string.Create(
            CultureInfo.InvariantCulture,
            $"{Describe(command)} has held up all writes for {time.TotalSeconds:F1} s"
        );
        _lastHoldUp = new HoldUp(text, time, context.Timestamp);
        if (_lastEvent is not { } last || context.TimeSince(last.EndedAt) >= EventInterval || time > 2 * last.Time)
        {
            _lastEvent = _lastHoldUp;
            context.Events.WritesHeldUp(text);
        }
    }

    private void RemoveOld()
    {
        foreach ((Source source, (_, long endedAt)) in _kept)
        {
            if (context.TimeSince(endedAt) >= Retention)
            {
                _kept.Remove(source);
            }
        }
    }

    private sealed record Source(string Name, string? Key, string? Token, string? Machine);

    private sealed record Run(Command Command, CommandClock Clock, long BeganAt);

    private sealed record HoldUp(string Text, TimeSpan Time, long EndedAt);
}
