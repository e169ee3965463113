using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Commands;

/// <summary>Shows the latest events of the cluster, once or continuously.</summary>
internal sealed class EventsCommand : ClusterCommand
{
    private const int DefaultLimit = 100;
    private const int MaxLimit = 1_000; // the API returns no more

    // --follow remembers the ids of the events that it has seen. Above this number of ids, only the ids in the latest
    // response are kept.
    private const int MaxKnownIds = 10 * MaxLimit;
    private const double FollowTimeoutSeconds = 5;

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

    public EventsCommand(SharedOptions shared)
        : base(
            "events",
            "Show the latest events, such as elections, lost nodes and syncs. The newest is the last line.",
            shared,
            "diststore events",
            "diststore events --limit 10 --follow",
            "diststore events -o json | jq -r 'select(.level == \"bad\").text'"
        ) => AddParameters(_limit, _follow);

    /// <inheritdoc/>
    protected override double? DefaultTimeoutSeconds(ParseResult parsed) =>
        parsed.GetValue(_follow) ? FollowTimeoutSeconds : null;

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
        // --follow must know all existing events, also those beyond --limit. Otherwise the events beyond --limit would
        // later be shown as new.
        ClusterEvent[] latest = await client.Cluster.GetEventsAsync(isFollowing ? MaxLimit : limit, cancellationToken);
        await WriteAsync(output, latest.Take(limit));
        if (isFollowing)
        {
            await FollowAsync(client, output, latest, cancellationToken);
        }

        return ExitCode.Success;
    }

    private Task FollowAsync(
        DiststoreClient client,
        OutputKind output,
        ClusterEvent[] earlierEvents,
        CancellationToken cancellationToken
    )
    {
        // Recognizes new events by their id and not by their time, because the events of a node that was disconnected
        // from the cluster arrive late.
        HashSet<string> knownIds = [.. earlierEvents.Select(static clusterEvent => clusterEvent.Id)];
        return RepeatAsync(ShowNewEventsAsync, cancellationToken);

        async Task ShowNewEventsAsync()
        {
            ClusterEvent[] latest = await client.Cluster.GetEventsAsync(MaxLimit, cancellationToken);
            var newEvents = new List<ClusterEvent>();
            foreach (ClusterEvent clusterEvent in latest)
            {
                if (knownIds.Add(clusterEvent.Id))
                {
                    newEvents.Add(clusterEvent);
                }
            }

            await WriteAsync(output, newEvents);
            if (knownIds.Count > MaxKnownIds)
            {
                knownIds.IntersectWith(latest.Select(static clusterEvent => clusterEvent.Id));
            }
        }
    }

    /// <summary>
    /// Prints events with the oldest first. The argument has the newest event first, like the API's response.
    /// </summary>
    private async Task WriteAsync(OutputKind output, IEnumerable<ClusterEvent> events)
    {
        foreach (ClusterEvent clusterEvent in events.Reverse())
        {
            await Terminal.Text.WriteLineAsync(Line(clusterEvent, output));
        }

        await Terminal.Text.FlushAsync(CancellationToken.None);
    }

    private static string Line(ClusterEvent clusterEvent, OutputKind output) =>
        output switch
        {
            OutputKind.Json => CliJson.Line(clusterEvent),
            OutputKind.Plain => string.Join(
                '\t',
                Rfc3339.Format(clusterEvent.Time),
                clusterEvent.Node,
                clusterEvent.Kind,
                clusterEvent.Level,
                EscapedText.Of(clusterEvent.Text),
                EscapedText.Of(clusterEvent.Detail ?? "")
            ),
            _ => TableRow(clusterEvent),
        };

    private static string TableRow(ClusterEvent clusterEvent)
    {
        string row =
            $"{Rfc3339.Format(clusterEvent.Time)}  {clusterEvent.Level, -7}  {EscapedText.Of(clusterEvent.Text)}";
        return clusterEvent.Detail is null ? row : $"{row}: {EscapedText.Of(clusterEvent.Detail)}";
    }
}
