using Microsoft.AspNetCore.Http;

namespace Diststore.Http.Endpoints;

/// <summary>
/// <c>GET /v1/activity</c>, <c>/v1/hot</c> and <c>/v1/clients</c>: what clients do with the cluster now.
/// </summary>
internal sealed class ActivityRoutes(IClusterActivity cluster)
{
    private const int DefaultLimit = 20;

    private readonly SharedBody<ClusterActivity> _processes = new(WriteProcesses);

    private static readonly ApiProblem NoAnswer = new(StatusCodes.Status503ServiceUnavailable, ProblemType.NotKnown, "no node responds");

    public Task ShowProcessesAsync(HttpContext context, RequestTarget target) => target.TryGetNoParameters(out string? problem)
        ? ShowProcessesAsync(context)
        : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    public Task ShowHotKeysAsync(HttpContext context, RequestTarget target) => TryGetLimit(target, HotKeys.MaxKeys, out int limit, out string? problem)
        ? ShowHotKeysAsync(context, limit)
        : Problems.WriteAsync(context, ApiProblem.BadRequest(problem!));

    public Task ShowClientsAsync(HttpContext context, RequestTarget target) =>
        TryGetLimit(target, ProcessActivity.MaxClients, out int limit, out string? problem)
            ? ShowClientsAsync(context, limit)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem!));

    private static bool TryGetLimit(RequestTarget target, int max, out int limit, out string? problem)
    {
        Span<string?> values = [null];
        limit = DefaultLimit;
        problem = target.TryGetParameters(["limit"], values, out problem) ? LimitParameter.Apply(values[0], max, ref limit) : problem;
        return problem is null;
    }

    private async Task ShowProcessesAsync(HttpContext context)
    {
        ClusterActivity activity = await cluster.GetActivityAsync(ActivityDetail.None);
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

    private async Task ShowClientsAsync(HttpContext context, int limit)
    {
        ClusterActivity activity = await cluster.GetActivityAsync(ActivityDetail.Clients);
        await RespondAsync(context, activity.Node, () => JsonText.Of(new
        {
            activity.Node,
            Clients = activity.Members
                .SelectMany(static member => member.Activity.Clients.Select(client => (Process: member.Activity.Name, Client: client)))
                .OrderByDescending(static row => row.Client.Rates.Requests)
                .Take(limit)
                .Select(static row => new
                {
                    row.Client.Token,
                    row.Client.Address,
                    row.Process,
                    ReadsPerSecond = Rate(row.Client.Rates.Reads),
                    WritesPerSecond = Rate(row.Client.Rates.Writes),
                    BytesPerSecond = Rate(row.Client.Rates.Bytes),
                }),
        }));
    }

    private static Task RespondAsync(HttpContext context, string node, Func<byte[]> body) => node.Length == 0
        ? Problems.WriteAsync(context, NoAnswer)
        : ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body(), node, isFree: true);

    private static double Rate(double perSecond) => Math.Round(perSecond, 1);

    private static double? Milliseconds(double? seconds) => seconds is { } known ? Math.Round(1000 * known, 3) : null;
}
