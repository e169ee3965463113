using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Shows the latest events of the cluster, once or continuously.</summary>
internal sealed class EventsCommand : ClusterCommand
{
    private const int DefaultLimit = 100;
    private const int MaxLimit = 1_000; // of the API
    private const int MaxKnown = 10 * MaxLimit; // remembered ids; then only those of the latest events
    private const double FollowedCallSeconds = 5;

    private readonly Option<int> _limit = new("--limit")
    {
        Description = $"Maximum number of events, up to {MaxLimit}.",
        HelpName = "N",
        DefaultValueFactory = static _ => DefaultLimit,
    };

    private readonly Option<bool> _follow = new("--follow", "-f")
    {
        Description = "Also show new events until Ctrl-C.",
    };

    public EventsCommand(SharedOptions shared, Terminal terminal)
        : base(
            "events",
            "Show the latest events, such as elections, lost nodes and syncs. The newest is the last line.",
            shared,
            terminal,
            "diststore events",
            "diststore events --limit 10 --follow",
            "diststore events -o json | jq -r 'select(.level == \"bad\").text'"
        ) => AddParameters(_limit, _follow);

    /// <inheritdoc/>
    protected override double? DefaultTimeoutSeconds(ParseResult parsed) =>
        parsed.GetValue(_follow) ? FollowedCallSeconds : null;

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        int limit = parsed.GetValue(_limit);
        if (limit is < 1 or > MaxLimit)
        {
            throw new UsageException($"--limit takes a number from 1 to {MaxLimit}");
        }

        OutputKind output = OutputOf(parsed);
        bool isFollowing = parsed.GetValue(_follow);
        ClusterEvent[] latest = await client.Cluster.GetEventsAsync(isFollowing ? MaxLimit : limit, cancellationToken);
        await WriteAsync(output, latest.Take(limit));
        if (isFollowing)
        {
            // By id, not by time: an event of a node that was cut off arrives late.
            HashSet<string> known = [.. latest.Select(static one => one.Id)];
            await RepeatAsync(
                async () =>
                {
                    latest = await client.Cluster.GetEventsAsync(MaxLimit, cancellationToken);
                    await WriteAsync(output, latest.Where(one => known.Add(one.Id)));
                    if (known.Count > MaxKnown)
                    {
                        known.IntersectWith(latest.Select(static one => one.Id));
                    }
                },
                cancellationToken
            );
        }

        return ExitCode.Success;
    }

    private async Task WriteAsync(OutputKind output, IEnumerable<ClusterEvent> events)
    {
        foreach (ClusterEvent one in events.Reverse())
        {
            await Terminal.Text.WriteLineAsync(Line(one, output));
        }

        await Terminal.Text.FlushAsync(CancellationToken.None);
    }

    private static string Line(ClusterEvent one, OutputKind output) =>
        output switch
        {
            OutputKind.Json => CliJson.Line(one),
            OutputKind.Plain => string.Join(
                '\t',
                EntryJson.Timestamp(one.Time),
                one.Node,
                one.Kind,
                one.Level,
                EscapedText.Of(one.Text),
                EscapedText.Of(one.Detail ?? "")
            ),
            _ =>
                $"{EntryJson.Timestamp(one.Time)}  {one.Level, -7}  {EscapedText.Of(one.Text)}{(one.Detail is null ? "" : $": {EscapedText.Of(one.Detail)}")}",
        };
}
