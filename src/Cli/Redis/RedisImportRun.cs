using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Redis;

/// <summary>One <c>diststore import redis://SOURCE --to redis://TARGET</c>: its steps and its messages.</summary>
internal sealed class RedisImportRun(RedisClient source, RedisClient target, Terminal terminal)
{
    private const string HowToRepeat = "Repeat the command with --replace, if the source still has its data";
    private const int MaxClockLeadSeconds = 5;

    // The first version with SET PXAT and XGROUP CREATECONSUMER.
    private static readonly Version OldestTarget = new(6, 2);

    /// <summary>True to accept a target that has keys. They are overwritten or deleted.</summary>
    public bool Replaces { get; init; }

    /// <summary>True to begin although the target cannot take everything.</summary>
    public bool IsForced { get; init; }

    /// <summary>True to stop before the first write.</summary>
    public bool IsDryRun { get; init; }

    /// <summary>True to copy while programs write to the source.</summary>
    public bool Follows { get; init; }

    /// <exception cref="CommandFailedException">The import was refused, or a server failed.</exception>
    public async Task<RedisImportOutput> RunAsync(CancellationToken cancellationToken)
    {
        await source.RepeatAsync(CheckServersAsync);
        CopyLimits limits = await CopyLimits.OfAsync(source, target);
        CopyLimits wayBack = await CopyLimits.OfAsync(source: target, target: source);
        ChangedNames? changes = Follows ? new ChangedNames(source) : null;
        var sourceCheck = new SourceCheck(source, target, changes);
        using var writer = new TargetWriter(source, target, wayBack, sourceCheck);
        var import = new RedisImport(source, target, limits, writer, terminal);
        var unsupported = new KeyFindings();
        Survey survey = await import.SurveyAsync(unsupported);
        await ReportSettingsAsync();
        Check(survey, unsupported, limits);
        if (IsDryRun)
        {
            var counts = new RedisImportOutput(survey.Keys, unsupported.Count, Different: 0);
            return Replaces ? await AddDeletesAsync(counts, import) : counts;
        }

        if (await import.SharesDataAsync())
        {
            throw Refusal("the source and the target have the same data, as a replica or two nodes of a cluster do");
        }

        try
        {
            long copied;
            bool compares = true;
            if (changes is null)
            {
                copied = await import.CopyAllAsync();
            }
            else
            {
                var follower = new RedisFollower(source, changes, sourceCheck, import, terminal);
                compares = await follower.RunAsync(survey, cancellationToken);
                copied = (await target.CountKeysAsync()).Values.Sum();
            }

            // A scan ends early if the source loses its data.
            await source.RepeatAsync(sourceCheck.ConfirmAsync);

            // Only the comparison names a key that the target can no longer take.
            if (!compares && !import.HasUnexpectedSkip)
            {
                return new RedisImportOutput(copied, unsupported.Count, Different: null);
            }

            terminal.Report($"copied {copied:N0} keys; comparing both sides");
            Comparison comparison = await import.CompareAsync();
            await source.RepeatAsync(sourceCheck.ConfirmAsync);
            return Report(comparison, copied);
        }
        catch (Exception exception) when (exception is not SourceLostException && Failures.Of(exception) is { } failure)
        {
            throw Failures.Incomplete(failure, $"the target may have a part of the data. {HowToRepeat}", exception);
        }
    }

    private static CommandFailedException Refusal(string why) => new(ExitCode.Refused, $"nothing was copied: {why}");

    private async Task CheckServersAsync()
    {
        if (target.Version < OldestTarget)
        {
            throw Refusal($"{target.Name} is older than Redis {OldestTarget}");
        }

        if (target.Info("role") == "slave")
        {
            throw Refusal($"{target.Name} is a replica; name its master");
        }

        // Its data can be old or missing, and the comparison would find no difference.
        if (source.History.IsLinkDown)
        {
            throw Refusal($"{source.Name} is a replica that is not in sync; name its master, or promote it");
        }

        // The target's clock is read first, so a slow reply cannot look like a lead.
        long leadSeconds = (await target.TimeAsync() - await source.TimeAsync()) / 1000;
        if (leadSeconds > MaxClockLeadSeconds)
        {
            throw Refusal($"keys would expire {leadSeconds:N0} s early by the clock of {target.Name}; set both clocks");
        }

        bool targetHasKeys = await target.HasKeysAsync();
        if (targetHasKeys && !await source.HasKeysAsync())
        {
            throw Refusal($"{source.Name} is empty, but {target.Name} has keys; check the order of the addresses");
        }

        if (targetHasKeys && !Replaces)
        {
            throw Refusal(
                $"{target.Name} is not empty. Delete its keys, or add --replace to overwrite or delete them; "
                    + "--replace --dry-run shows what that would delete"
            );
        }
    }

    private void Check(Survey survey, KeyFindings unsupported, CopyLimits limits)
    {
        terminal.Report(
            $"{source.Name} has {survey.Keys:N0} keys with about {Bytes.Text(survey.StoredBytes)} to store; "
                + $"copying and comparing takes roughly {Math.Ceiling(survey.CopySeconds + survey.CompareSeconds):N0} s"
        );
        unsupported.Report(terminal, "cannot be copied");
        bool isComplete = unsupported.Count == 0;
        if (limits.CheckRoom(survey.StoredBytes) is { } lack)
        {
            terminal.Report(lack);
            isComplete = false;
        }

        if (source.InfoNumber("number_of_functions") > 0)
        {
            terminal.Report("the source has functions, which cannot be copied");
            isComplete = false;
        }

        if (!isComplete && !IsForced)
        {
            throw Refusal("the target cannot take everything; --force copies the rest");
        }
    }

    private async Task ReportSettingsAsync()
    {
        if (target.IsDiststore && !source.IsDiststore)
        {
            string? flags = (string?)await source.SettingAsync(SettingsAdvice.KeyEventsSetting);
            terminal.Report(SettingsAdvice.OfKeyEvents(flags));
            terminal.Report(SettingsAdvice.OfEviction(source.Info("maxmemory_policy")));
        }
    }

    // Reports and counts the keys that only the target has.
    private async Task<RedisImportOutput> AddDeletesAsync(RedisImportOutput counts, RedisImport import)
    {
        var surplus = new KeyFindings();
        var kept = new KeyFindings();
        await import.FindOthersAsync(surplus, kept);
        kept.Report(terminal, "would stay in the target; an import to the source skips such keys");
        surplus.Report(terminal, "would be deleted in the target");
        terminal.Report("keys that both sides have would be overwritten in the target");
        return counts with { Skipped = counts.Skipped + kept.Count, Deleted = surplus.Count };
    }

    private RedisImportOutput Report(Comparison comparison, long copied)
    {
        comparison.Report(terminal);
        if (comparison.Different.Count > 0)
        {
            terminal.Report($"the sides differ; stop all programs that write to either of them. {HowToRepeat}");
        }

        long skipped = comparison.Kept.Count + comparison.Conflicts.Count;
        long different = comparison.Different.Count + comparison.Conflicts.Count;

        // Without --force, the survey has found no unsupported key. So such a key is new, and is a difference.
        if (IsForced)
        {
            skipped += comparison.Skipped.Count;
        }
        else
        {
            different += comparison.Skipped.Count;
        }

        return new RedisImportOutput(copied, skipped, different);
    }
}
