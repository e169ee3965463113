using System.Globalization;
using Diststore.Core.Model;
using Diststore.Core.Registry;
using Diststore.Server.Access;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary>
/// <c>POST /v1/cluster/step-down</c>, <c>/maintenance</c> and <c>/force-election</c>: change the roles of the masters.
/// A successful response has the new state of the cluster.
/// </summary>
internal sealed class RoleRoutes(INodeAccess nodes, IClusterEvents events)
{
    private static readonly string ForProblem =
        $"the parameter for takes 1 to {MasterRegistry.MaxMaintenance.TotalSeconds:F0} seconds, or 0 to end the maintenance";

    public Task StepDownAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> node = [null];
        return target.TryGetParameters(["node"], node, out string? problem)
            ? RespondAsync(
                context,
                nodes.StepDownAsync(node[0], context.RequestAborted),
                OperatorAction.StepDown,
                node[0]
            )
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
    }

    public Task MaintainAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> values = [null, null];
        if (!target.TryGetParameters(["node", "for"], values, out string? problem))
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        bool isValid =
            int.TryParse(values[1], NumberStyles.None, CultureInfo.InvariantCulture, out int seconds)
            && seconds <= MasterRegistry.MaxMaintenance.TotalSeconds;
        if (string.IsNullOrEmpty(values[0]))
        {
            return Problems.WriteAsync(
                context,
                ApiProblem.BadRequest("the parameter node is missing: the master to maintain")
            );
        }

        var time = TimeSpan.FromSeconds(seconds);
        return isValid
            ? RespondAsync(
                context,
                nodes.StartMaintenanceAsync(values[0]!, time, context.RequestAborted),
                OperatorAction.Maintenance,
                values[0],
                time
            )
            : Problems.WriteAsync(context, ApiProblem.BadRequest(ForProblem));
    }

    public Task ForceAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> values = [null, null];
        if (!target.TryGetParameters(["node", "accept-data-loss"], values, out string? problem))
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        if (string.IsNullOrEmpty(values[0]))
        {
            return Problems.WriteAsync(
                context,
                ApiProblem.BadRequest("the parameter node is missing: the node that becomes the primary")
            );
        }

        return values[1] is null or "yes"
            ? RespondAsync(
                context,
                nodes.ForceElectionAsync(values[0]!, values[1] is not null, context.RequestAborted),
                OperatorAction.ForceElection,
                values[0]
            )
            : Problems.WriteAsync(context, ApiProblem.BadRequest("the parameter accept-data-loss takes yes"));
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
        if (result.Outcome == RoleOutcome.Done)
        {
            await events.ReportAsync(
                new OperatorRequest(action, node ?? result.Node, TokenPrincipal.NameOf(context), duration)
            );
        }

        await (
            result.Outcome switch
            {
                RoleOutcome.Done => ServiceRoutes.ShowClusterAsync(context, nodes),
                RoleOutcome.Refused => Problems.WriteAsync(
                    context,
                    new ApiProblem(
                        StatusCodes.Status409Conflict,
                        ProblemType.Conflict,
                        result.Detail ?? "this is not allowed now",
                        Node: result.Node
                    )
                ),
                RoleOutcome.UnknownNode => Problems.WriteAsync(context, ApiProblem.UnknownNode(node)),
                _ => ResponseWriter.WriteUnavailable(
                    context,
                    ProblemType.OutcomeUnknown,
                    result.Detail ?? "no response arrived; check the state of the cluster",
                    result.Node
                ),
            }
        );
    }
}
