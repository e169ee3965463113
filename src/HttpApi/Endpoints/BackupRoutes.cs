using Diststore.Core.Model;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>POST /v1/cluster/backup</c>: streams a consistent snapshot of a master while writes continue.</summary>
internal sealed class BackupRoutes(IClusterAdmin nodes, IClusterEvents events)
{
    // A client is disconnected if it takes longer than this to read one part of the backup. Otherwise the master could
    // hold its snapshot forever.
    private static readonly TimeSpan ClientTimeout = TimeSpan.FromSeconds(20);

    public async Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        // This call gets no cancellation token. After a cancellation, the master could have started a backup whose id
        // never arrives here. Without the id, EndBackupAsync could not end that backup.
        Reply<Guid> start = await nodes.StartBackupAsync();
        if (start.IsRefused)
        {
            await Problems.WriteAsync(context, ApiProblem.OfRead(start.Refusal, start.Node));
            return;
        }

        try
        {
            bool isComplete = await StreamAsync(context, start);
            if (isComplete)
            {
                var request = new OperatorRequest(OperatorAction.Backup, start.Node, TokenPrincipal.NameOf(context));
                await events.ReportAsync(request);
            }
        }
        finally
        {
            await nodes.EndBackupAsync(start.Node, start.Value);
        }
    }

    // Returns whether the whole backup was sent.
    private async Task<bool> StreamAsync(HttpContext context, Reply<Guid> start)
    {
        context.Response.ContentType = "application/octet-stream";
        ResponseWriter.SetSandboxHeaders(context.Response.Headers);
        context.Response.Headers.ContentDisposition = "attachment; filename=\"diststore.backup\"";
        NodeHeaders.Set(context.Response.Headers, start.Node);
        while (await nodes.ReadBackupAsync(start.Node, start.Value, context.RequestAborted) is { } part)
        {
            byte[]? bytes = part.Bytes;
            if (bytes is null)
            {
                // The backup has failed, but the status 200 may have been sent already. A broken connection tells the
                // client that the backup is incomplete.
                context.Abort();
                return false;
            }

            bool isEndOfBackup = bytes.Length == 0;
            if (isEndOfBackup)
            {
                return true;
            }

            try
            {
                Task write = context.Response.Body.WriteAsync(bytes, context.RequestAborted).AsTask();
                await write.WaitAsync(ClientTimeout, context.RequestAborted);
                context.GetAccount().Sending.End();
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
