using Microsoft.AspNetCore.Http;

namespace Diststore.Http.Endpoints;

/// <summary>
/// <c>GET /v1/activity</c> and <c>/v1/hot</c>: what clients do with the cluster now.
/// </summary>
internal sealed class ActivityRoutes(IClusterActivity cluster)
{
    private const int DefaultLimit = 20;

    private readonly SharedBody<ClusterActivity> _processes = new(WriteProcesses);

    private static readonly ApiProblem NoAnswer = new(StatusCodes.Status503ServiceUnavailable, ProblemType.NotKnown, "no node responds");

    public Task ShowProcessesAsync(HttpContext context, RequestTarget target) => target.TryGetNoParameters(out string? problem)
        ? ShowProcessesAsync(context)
        : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    public Task ShowHotKeysAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> values = [null];
        int limit = DefaultLimit;
        if (target.TryGetParameters(["limit"], values, out string? problem))
        {
            problem = LimitParameter.Apply(values[0], HotKeys.MaxKeys, ref limit);
        }

        return problem is null
            ? ShowHotKeysAsync(context, limit)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
    }

    private async Task ShowProcessesAsync(HttpContext context)
    {
        ClusterActivity activity = await cluster.GetActivityAsync();
        await RespondAsync(context, activity.Node, () => _processes.Get(activity));
    }

    private static byte[] WriteProcesses(ClusterActivity activity) => JsonText.Of(new
    {
        activity.Node,
        Processes = activity.Members
            .OrderBy(static member => member.IsGateway)
            .ThenBy(static member => member.Activity.Name, StringComparer.Ordinal)
            .Select(static member => new
            {
                member.Activity.Name,
                Kind = member.IsGateway ? "gateway" : "node",
                Reachable = member.IsReachable,
                ReadsPerSecond = Rate(member.Activity.Rates.Reads),
                HitsPerSecond = Rate(member.Activity.Rates.Hits),
                WritesPerSecond = Rate(member.Activity.Rates.Writes),
                ErrorsPerSecond = Rate(member.Activity.Rates.Errors),
                BytesPerSecond = Rate(member.Activity.Rates.Bytes),
                ReadP99Ms = Milliseconds(member.Activity.ReadSeconds),
                WriteP99Ms = Milliseconds(member.Activity.WriteSeconds),
                member.Activity.Connections,
                Sync = member.Sync is { } sync
                    ? new { Done = Math.Round(sync.Done, 3), SecondsLeft = sync.SecondsLeft is { } left ? Math.Ceiling(left) : (double?)null }
                    : null,
                Disk = member.Disk is { } disk ? new { FsyncP99Ms = Milliseconds(disk.FsyncSeconds), disk.FreeBytes, disk.SizeBytes } : null,
            }),
    });

    private async Task ShowHotKeysAsync(HttpContext context, int limit)
    {
        HotKeys hot = await cluster.GetHotKeysAsync();
        await RespondAsync(context, hot.Node, () => JsonText.Of(new
        {
            hot.Node,
            Seconds = HotKeys.WindowSeconds,
            ReadsPerSecond = Rate(hot.ReadsPerSecond),
            Keys = hot.Keys.Take(limit).Select(static key => new { key.Key, ReadsPerSecond = Rate(key.ReadsPerSecond), key.Nodes }),
            Ranks = hot.Ranks.Select(static rank => new { rank.From, rank.To, Nodes = Math.Round(rank.Nodes, 2) }),
        }));
    }

    private static Task RespondAsync(HttpContext context, string node, Func<byte[]> body) => node.Length == 0
        ? Problems.WriteAsync(context, NoAnswer)
        : ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body(), node, isFree: true);

    private static double Rate(double perSecond) => Math.Round(perSecond, 1);

    private static double? Milliseconds(double? seconds) => seconds is { } known ? Math.Round(1000 * known, 3) : null;
}
