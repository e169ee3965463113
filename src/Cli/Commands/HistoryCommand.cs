using System.CommandLine;
using Diststore.Cli.Invocation;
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

    public HistoryCommand(SharedOptions shared)
        : base(
            "history",
            "Show the changes of keys, the newest first: the time, the token, the new version and the former value.",
            shared,
            "diststore history flags/checkout",
            "diststore history --prefix config/shop/",
            "diststore history config/shop/Password --forget"
        )
    {
        AddParameters(_keys.Key, _keys.Prefix, _forget);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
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

        int width = records.Max(static item => item.Record.Token?.Length ?? 0);
        if (OutputOf(parsed) == OutputKind.Table)
        {
            await Terminal.Text.WriteLineAsync(Row("TIME", "TOKEN", "VERSION", "CHANGE", "KEY", "FORMER VALUE"));
        }

        HashSet<string> hidden = [.. history.Keys.Where(static key => key.ValuesHidden).Select(static key => key.Key)];
        foreach ((string key, RecordBody listed) in records)
        {
            RecordBody record = listed.Former is { } former
                ? listed with
                {
                    Former = await client.Histories.WithValueAsync(key, former, cancellationToken),
                }
                : listed;
            string absence = record.Former switch
            {
                { } state when state.ExpiresAt <= history.Now => "expired",
                _ when hidden.Contains(key) => "only for tokens that may write the key",
                _ => "not kept",
            };
            string[] fields =
            [
                Rfc3339.Format(record.Time),
                record.Token ?? "-",
                record.Version,
                record.Deleted ? "delete" : "put",
                EscapedText.Of(key),
            ];
            string line = OutputOf(parsed) switch
            {
                OutputKind.Json => ToJson(key, record),
                OutputKind.Plain => string.Join('\t', [.. fields, Show(record.Former, int.MaxValue, absence)]),
                _ => Row([.. fields, Show(record.Former, EscapedText.ShownCharacters, absence)]),
            };
            await Terminal.Text.WriteLineAsync(line);
        }

        await Terminal.Text.FlushAsync(cancellationToken);
        ReportGaps(history);
        return ExitCode.Success;

        string Row(params string[] cells) =>
            $"{cells[0], -24}  {cells[1].PadRight(width), -5}  {cells[2], -12}  {cells[3], -6}  {cells[4]}  {cells[5]}";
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
            if (record.Former is { } former)
            {
                Change put = (former with { Key = key }).ToPut(node: null);
                json.WriteStartObject("former");
                EntryJson.Write(json, put.Info!, put.Entry);
                json.WriteEndObject();
            }
        });

    private static string Show(EntryBody? former, int maxCharacters, string absence) =>
        former switch
        {
            null => "(absent)",
            { Value: { } value } => EscapedText.Of(value, maxCharacters),
            _ => $"({former.Size} bytes, {absence})",
        };
}
