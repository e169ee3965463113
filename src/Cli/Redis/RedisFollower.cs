using System.Diagnostics;
using Diststore.Cli.Invocation;
using Diststore.Core.Concurrency;

namespace Diststore.Cli.Redis;

/// <summary>Copies a source while programs write to it, until the user confirms that they have stopped.</summary>
internal sealed class RedisFollower(
    RedisClient source,
    ChangedNames changes,
    SourceCheck sourceCheck,
    RedisImport import,
    Terminal terminal
)
{
    private static readonly TimeSpan RoundPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan ReportPeriod = TimeSpan.FromSeconds(10);

    // A node reports a change within 2 s.
    private static readonly TimeSpan LastChangesTime = TimeSpan.FromSeconds(3);

    /// <summary>Returns whether the user wants the comparison.</summary>
    public async Task<bool> RunAsync(Survey survey, CancellationToken cancellationToken)
    {
        changes.Subscribe();
        await CopyChangesAsync();
        TimeSpan groupsTime = await TimeAsync(import.CopyGroupsAsync);
        Task<bool> confirmation = ConfirmAsync(cancellationToken);
        Stopwatch? sinceReport = null;
        while (!confirmation.IsCompleted)
        {
            TimeSpan downtime = LastChangesTime + await TimeAsync(CopyChangesAsync) + groupsTime;
            if (!confirmation.IsCompleted && !(sinceReport?.Elapsed < ReportPeriod))
            {
                sinceReport = Stopwatch.StartNew();
                terminal.Report(
                    $"following; expect {downtime.TotalSeconds:N0} s of downtime, and {survey.CompareSeconds:N0} s "
                        + "more for a comparison. Stop all writers. Then type compare, or finish for no comparison"
                );
                if (import.HasUnexpectedSkip)
                {
                    terminal.Report("a further key could not be copied; the import will compare both sides to name it");
                }
            }

            await confirmation.EndsWithinAsync(RoundPause, TimeProvider.System, cancellationToken);
        }

        bool compares = await confirmation;
        terminal.Report("copying the last changes");
        await Task.WhenAll(CopyChangesAsync(), Task.Delay(LastChangesTime, TimeProvider.System, cancellationToken));
        await CopyChangesAsync();
        await import.CopyGroupsAsync(); // Redis reports no change of a group
        return compares;
    }

    private static async Task<TimeSpan> TimeAsync(Func<Task> step)
    {
        var clock = Stopwatch.StartNew();
        await step();
        return clock.Elapsed;
    }

    private async Task CopyChangesAsync()
    {
        // The check also waits for the names of all earlier changes.
        await source.RepeatAsync(sourceCheck.ConfirmAsync);
        if (changes.Take() is { } names)
        {
            await import.CopyNamesAsync(names);
            return;
        }

        terminal.Report("copying all keys");
        await import.CopyAllAsync();
    }

    private async Task<bool> ConfirmAsync(CancellationToken cancellationToken)
    {
        using var reader = new StreamReader(terminal.Input, leaveOpen: true);
        string? answer;
        do
        {
            answer = (await reader.ReadLineAsync(cancellationToken))?.Trim();
        } while (answer is not (null or "compare" or "finish"));

        if (answer is null)
        {
            throw new UsageException("standard input has ended without the word compare or finish");
        }

        return answer == "compare";
    }
}
