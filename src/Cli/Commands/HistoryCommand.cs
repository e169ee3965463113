using System.CommandLine;
using Diststore.Cli.Configuring;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Commands;

/// <summary>Shows or forgets the history of a key, or of all keys with a prefix.</summary>
internal sealed class HistoryCommand : ClusterCommand
{
    private readonly HistoryOptions _keys = new();
    private readonly Option<bool> _forget = new("--forget")
    {
        Description = "Delete the history instead, such as that of a secret. Needs an admin token.",
    };
    private readonly Option<bool> _deployments = new("--deployments")
    {
        Description =
            "List the runs of apply and rollback instead. Only the time and the token are the cluster's word.",
    };
    private readonly ValueDiff _diff = new();

    public HistoryCommand(SharedOptions shared)
        : base(
            "history",
            "Show the changes of keys, the newest first: the time, the token, the new version and the deployment.",
            shared,
            "diststore history flags/checkout",
            "diststore history --prefix config/shop/ --deployments",
            "diststore history config/shop/Password --forget"
        )
    {
        AddParameters(_keys.Key, _keys.Prefix, _deployments, _diff, _forget);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        if (parsed.GetValue(_deployments))
        {
            return await ShowDeploymentsAsync(client, parsed, cancellationToken);
        }

        HistoryResponse history = await _keys.ReadAsync(client, parsed, cancellationToken);
        (string Key, RecordBody Record)[] records =
        [
            .. history
                .Keys.SelectMany(static key => key.Records.Select(record => (key.Key, Record: record)))
                .OrderByDescending(static item => EntryVersion.Parse(item.Record.Version).Position),
        ];
        if (parsed.GetValue(_forget))
        {
            foreach (string key in records.Select(static item => item.Key).Distinct())
            {
                await client.Histories.ForgetAsync(key, cancellationToken);
            }

            return await PrintAsync(
                parsed,
                new DeleteOutput(records.Length),
                $"{records.Length}",
                $"{records.Length:N0} records forgotten"
            );
        }

        if (records is [])
        {
            Terminal.Report(ExplainNoRecords(history));
            return ExitCode.Negative;
        }

        await PrintAsync(client, parsed, history, records, cancellationToken);
        await Terminal.Text.FlushAsync(cancellationToken);
        ReportGaps(history);
        return ExitCode.Success;
    }

    private async Task<int> ShowDeploymentsAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        if (parsed.GetValue(_forget) || parsed.GetValue(_diff))
        {
            throw new UsageException("--deployments cannot be combined with --forget or --diff");
        }

        (string text, bool isKey) = _keys.Select(parsed);
        DeploymentBody[] deployments = (await Deployments.ReadAsync(client, text, cancellationToken)).Deployments;
        if (isKey)
        {
            HistoryResponse history = await _keys.ReadAsync(client, parsed, cancellationToken);
            HashSet<string?> ids =
            [
                .. history.Keys.SelectMany(static key => key.Records).Select(static record => record.Deployment),
            ];
            deployments = Array.FindAll(deployments, deployment => ids.Contains(deployment.Id));
        }

        if (deployments is [])
        {
            Terminal.Report("no deployment of these keys is recorded");
            return ExitCode.Negative;
        }

        await Deployments.PrintAsync(deployments, Terminal, OutputOf(parsed));
        return ExitCode.Success;
    }

    private async Task PrintAsync(
        DiststoreClient client,
        ParseResult parsed,
        HistoryResponse history,
        (string Key, RecordBody Record)[] records,
        CancellationToken cancellationToken
    )
    {
        OutputKind output = OutputOf(parsed);
        bool showsDiffs = output != OutputKind.Json && _diff.IsShown(parsed, Terminal);
        Dictionary<string, KeyHistoryBody> histories = history.Keys.ToDictionary(static key => key.Key);
        string[][] rows = [.. records.Select(item => CellsOf(histories[item.Key], item.Record, history.Now))];
        string[] lines = [.. rows.Select(static row => string.Join('\t', row))];
        if (output == OutputKind.Table)
        {
            string[] table = Columns.Align([
                ["TIME", "TOKEN", "VERSION", "CHANGE", "KEY", "FORMER VALUE", "DEPLOYMENT"],
                .. rows,
            ]);
            await Terminal.Text.WriteLineAsync(table[0]);
            lines = table[1..];
        }

        // A record has only the state that it has replaced. The state that it has written is in the record before it.
        Dictionary<string, (string? Version, FileEntry? State)> later = [];
        foreach (((string key, RecordBody listed), string line) in records.Zip(lines))
        {
            bool needsValue = listed.Former is not null && (showsDiffs || output == OutputKind.Json);
            RecordBody record = needsValue
                ? listed with
                {
                    Former = await client.Histories.WithValueAsync(key, listed.Former!, cancellationToken),
                }
                : listed;
            await Terminal.Text.WriteLineAsync(output == OutputKind.Json ? ToJson(key, record) : line);
            if (!showsDiffs)
            {
                continue;
            }

            FileEntry? former = record.Former is { Value: { } value } state
                ? new(key, value, state.ContentType, state.ExpiresAt)
                : null;
            FileEntry? written = record.Deleted ? null : await ReadWrittenAsync(key, record);
            later[key] = (record.Former?.Version, former);
            if ((former is not null || record.Former is null) && (written is not null || record.Deleted))
            {
                await Terminal.Text.WriteLineAsync(ValueDiff.Of(key, former, written));
            }
        }

        // Returns null if the value is unknown. A write of the same value changes the version without a record.
        async Task<FileEntry?> ReadWrittenAsync(string key, RecordBody record)
        {
            if (!later.TryGetValue(key, out (string? Version, FileEntry? State) next))
            {
                DiststoreEntry? entry = (await client.GetSnapshotAsync([key], options: null, cancellationToken))[0];
                next =
                    entry is null || CollectionInfo.Of(entry.Info) is not null
                        ? default
                        : (
                            $"{entry.Version}",
                            new(key, entry.Value.ToArray(), entry.ContentType, entry.Info.ExpiresAt)
                        );
            }

            return next.Version == record.Version || record.Time >= histories[key].CompleteSince ? next.State : null;
        }
    }

    private static string[] CellsOf(KeyHistoryBody key, RecordBody record, DateTimeOffset now)
    {
        string former = record.Former switch
        {
            null => "(absent)",
            { Kept: true } state => $"({state.Size} bytes)",
            var state when state.ExpiresAt <= now => $"({state.Size} bytes, expired)",
            var state when key.ValuesHidden => $"({state.Size} bytes, only for tokens that may write the key)",
            var state => $"({state.Size} bytes, not kept)",
        };
        return
        [
            Rfc3339.Format(record.Time),
            record.Token ?? "-",
            record.Version,
            record.Deleted ? "delete" : "put",
            EscapedText.Of(key.Key),
            former,
            record.Deployment ?? "-",
        ];
    }

    private static string ExplainNoRecords(HistoryResponse history)
    {
        if (history.CompleteSince is not { } ofPrefix)
        {
            return HistoryOptions.NotCovered;
        }

        DateTimeOffset since = history.Keys.Select(static key => key.CompleteSince).Append(ofPrefix).Max();
        return $"no change is recorded since {Rfc3339.Format(since)}";
    }

    // Without this, a reader would take the newest record for the last change.
    private void ReportGaps(HistoryResponse history)
    {
        KeyHistoryBody? latestGap = history
            .Keys.Where(static key => key.Records.Any(record => record.Time < key.CompleteSince))
            .MaxBy(static key => key.CompleteSince);
        if (latestGap is not null)
        {
            Terminal.Report(
                $"changes before {Rfc3339.Format(latestGap.CompleteSince)} may be missing, "
                    + "for example those of a large flush, or while History:Prefixes lacked the prefix"
            );
        }

        if (history.CompleteSince is null)
        {
            Terminal.Report($"changes may be missing, because {HistoryOptions.NotCovered}");
        }
    }

    private static string ToJson(string key, RecordBody record) =>
        EntryJson.Line(json =>
        {
            json.WriteString("key", key);
            json.WriteString("time", Rfc3339.Format(record.Time));
            json.WriteString("token", record.Token);
            json.WriteString("version", record.Version);
            json.WriteString("kind", record.Deleted ? "delete" : "put");
            json.WriteString("deployment", record.Deployment);
            if (record.Former is { } former)
            {
                Change put = (former with { Key = key }).ToPut(node: null);
                json.WriteStartObject("former");
                EntryJson.Write(json, put.Info!, put.Entry);
                json.WriteEndObject();
            }
        });
}
