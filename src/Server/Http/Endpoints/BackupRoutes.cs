using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Access;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>POST /v1/cluster/backup</c>: streams a consistent snapshot of a master while writes continue.</summary>
internal sealed class BackupRoutes(INodeAccess nodes, IClusterEvents events)
{
    // A slower client is disconnected. Otherwise the master would hold its snapshot forever.
    private static readonly TimeSpan ClientTimeout = TimeSpan.FromSeconds(20);

    public Task InvokeAsync(HttpContext context, RequestTarget target) =>
        target.TryGetNoParameters(out string? problem)
            ? StreamAsync(context)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    private async Task StreamAsync(HttpContext context)
    {
        // Not cancelled with the request: only a caller with the backup's id can end the backup.
        BackupStart start = await nodes.StartBackupAsync();
        if (start.Outcome != BackupOutcome.Started)
        {
            (string type, string detail) =
                start.Outcome == BackupOutcome.Busy
                    ? (ProblemType.Busy, "too many backups are running; try again later")
                    : (ProblemType.NotKnown, "no in-sync master responds");
            var problem = new ApiProblem(StatusCodes.Status503ServiceUnavailable, type, detail, Node: start.Node);
            await Problems.WriteAsync(context, problem);
            return;
        }

        try
        {
            if (await StreamAsync(context, start))
            {
                await events.ReportAsync(
                    new OperatorRequest(OperatorAction.Backup, start.Node, TokenPrincipal.NameOf(context))
                );
            }
        }
        finally
        {
            await nodes.EndBackupAsync(start.Node, start.Id);
        }
    }

    // Returns whether the whole backup was sent.
    private async Task<bool> StreamAsync(HttpContext context, BackupStart start)
    {
        context.Response.ContentType = "application/octet-stream";
        ResponseWriter.SetValueHeaders(context.Response.Headers);
        context.Response.Headers.ContentDisposition = "attachment; filename=\"diststore.backup\"";
        NodeHeaders.Set(context.Response.Headers, start.Node);
        while (await nodes.ReadBackupAsync(start.Node, start.Id, context.RequestAborted) is { Bytes: var bytes })
        {
            if (bytes is null)
            {
                // The status was sent already. The client sees a broken connection and an incomplete file.
                context.Abort();
                return false;
            }

            if (bytes.Length == 0)
            {
                return true;
            }

            try
            {
                await context
                    .Response.Body.WriteAsync(bytes, context.RequestAborted)
                    .AsTask()
                    .WaitAsync(ClientTimeout, context.RequestAborted);
            }
            catch (TimeoutException)
            {
                context.Abort();
                return false;
            }
        }

        return false;
    }
}
