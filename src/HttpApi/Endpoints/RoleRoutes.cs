using System.Globalization;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// <c>POST /v1/cluster/step-down</c>, <c>/maintenance</c> and <c>/force-election</c>: change the roles of the masters.
/// A successful response has the new state of the cluster.
/// </summary>
internal sealed class RoleRoutes(IClusterAdmin nodes, IClusterStats stats, IClusterEvents events, TimeProvider time)
{
    // The longest wait of a step-down for a successor that syncs. The command line and the dashboard wait for 30 s.
    private static readonly TimeSpan MaxSyncWait = TimeSpan.FromSeconds(20);

    // The error for an invalid query parameter "for", the duration of the maintenance.
    private static readonly string InvalidDurationMessage =
        $"the parameter for takes 1 to {Maintenance.MaxDuration.TotalSeconds:F0} seconds, "
        + "or 0 to end the maintenance";

    public Task StepDownAsync(HttpContext context, RequestTarget target)
    {
        if (!target.TryGetParameter("node", out string? node, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }
        ValueTask<RoleResult> change = StepDownAfterSyncAsync(node, context.RequestAborted);
        return RespondAsync(context, change, OperatorAction.StepDown, node);
    }

    public Task MaintainAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> parameters = [null, null];
        if (!target.TryGetParameters(["node", "for"], parameters, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        string? node = parameters[0];
        if (string.IsNullOrEmpty(node))
        {
            return Problems.WriteBadRequestAsync(context, "the parameter node is missing: the master to maintain");
        }

        bool isNumber = int.TryParse(parameters[1], NumberStyles.None, CultureInfo.InvariantCulture, out int seconds);
        if (!isNumber || seconds > Maintenance.MaxDuration.TotalSeconds)
        {
            return Problems.WriteBadRequestAsync(context, InvalidDurationMessage);
        }

        var duration = TimeSpan.FromSeconds(seconds);
        ValueTask<RoleResult> change = nodes.StartMaintenanceAsync(node, duration, context.RequestAborted);
        return RespondAsync(context, change, OperatorAction.Maintenance, node, duration);
    }

    public Task ForceAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> parameters = [null, null];
        if (!target.TryGetParameters(["node", "accept-data-loss"], parameters, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        string? node = parameters[0];
        if (string.IsNullOrEmpty(node))
        {
            return Problems.WriteBadRequestAsync(
                context,
                "the parameter node is missing: the node that becomes the primary"
            );
        }

        if (parameters[1] is not (null or "yes"))
        {
            return Problems.WriteBadRequestAsync(context, "the parameter accept-data-loss takes yes");
        }

        bool acceptsDataLoss = parameters[1] is "yes";
        ValueTask<RoleResult> change = nodes.ForceElectionAsync(node, acceptsDataLoss, context.RequestAborted);
        return RespondAsync(context, change, OperatorAction.ForceElection, node);
    }

    // The primary cannot wait itself: a call to it ends after 5 s, and it would not notice that the client has gone.
    private async ValueTask<RoleResult> StepDownAfterSyncAsync(string? node, CancellationToken aborted)
    {
        long startedAt = time.GetTimestamp();
        while (true)
        {
            RoleResult result = await nodes.StepDownAsync(node, aborted);
            if (result.Refusal?.Code != RefusalCode.Busy || time.GetElapsedTime(startedAt) >= MaxSyncWait)
            {
                return result;
            }

            await Task.Delay(WaitTimes.RetryPause, time, aborted);
        }
    }

    private async Task RespondAsync(
        HttpContext context,
        ValueTask<RoleResult> change,
        OperatorAction action,
        string? node,
        TimeSpan duration = default
    )
    {
        RoleResult result = await change;
        if (!result.IsDone)
        {
            await Problems.WriteAsync(context, ToProblem(result, node));
            return;
        }

        var request = new OperatorRequest(action, node ?? result.Node, TokenPrincipal.NameOf(context), duration);
        await events.ReportAsync(request);
        await ServiceRoutes.ShowClusterAsync(context, nodes, stats);
    }

    private static ApiProblem ToProblem(RoleResult result, string? node) =>
        result.Refusal switch
        {
            null => ApiProblem.Unavailable(ProblemType.OutcomeUnknown, result.Doubt!, result.Node),
            { Code: RefusalCode.UnknownNode } => ApiProblem.UnknownNode(node),
            var refusal => new ApiProblem(
                StatusCodes.Status409Conflict,
                ProblemType.Conflict,
                refusal.Text,
                Node: result.Node
            ),
        };
}
