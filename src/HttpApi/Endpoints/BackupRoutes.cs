using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary>Streams a consistent snapshot of a master while writes continue, and records that it was stored.</summary>
internal sealed class BackupRoutes(IClusterAdmin nodes, IClusterEvents events)
{
    // A client is disconnected if it takes longer than this to read one part of the backup. Otherwise the master could
    // hold its snapshot forever.
    private static readonly TimeSpan ClientTimeout = TimeSpan.FromSeconds(120);

    public async Task DownloadAsync(HttpContext context, RequestTarget target)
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
            await StreamAsync(context, start);
        }
        finally
        {
            await nodes.EndBackupAsync(start.Node, start.Value);
        }
    }

    // Only the client knows whether a backup that was sent has reached a disk.
    public async Task RecordStoredAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        var request = new OperatorRequest(OperatorAction.Backup, Node: "", TokenPrincipal.NameOf(context));
        if (!await events.ReportAsync(request))
        {
            await ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, "no node answers");
            return;
        }

        context.Response.StatusCode = StatusCodes.Status204NoContent;
    }

    private async Task StreamAsync(HttpContext context, Reply<Guid> start)
    {
        BackupPart part = await ReadNextAsync();
        if (part.Bytes is null)
        {
            const string Detail = "the backup has failed at its start; try again";
            await ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, Detail, start.Node);
            return;
        }

        context.Response.ContentType = "application/octet-stream";
        ResponseWriter.SetSandboxHeaders(context.Response.Headers);
        context.Response.Headers.ContentDisposition = "attachment; filename=\"diststore.backup\"";
        NodeHeaders.Set(context.Response.Headers, start.Node);

        // An empty part ends the backup.
        for (; part.Bytes is not []; part = await ReadNextAsync())
        {
            if (part.Bytes is not { } bytes)
            {
                // The status 200 is sent already, so this breaks the connection. The client then knows that the backup
                // is incomplete.
                const string Detail = "the backup has failed";
                await ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, Detail);
                return;
            }

            if (!await TrySendPartAsync(context, bytes))
            {
                context.Features.Set(BrokenResponse.ClientLeft);
                return;
            }
        }

        ValueTask<BackupPart> ReadNextAsync() => nodes.ReadBackupAsync(start.Node, start.Value, context.RequestAborted);
    }

    // Returns false if the client has disconnected.
    private static async Task<bool> TrySendPartAsync(HttpContext context, byte[] bytes)
    {
        ClientAccount account = context.GetAccount();
        using ITimer deadline = account.Budget.Time.CreateTimer(
            _ => account.Close("it reads a backup too slowly"),
            state: null,
            ClientTimeout,
            Timeout.InfiniteTimeSpan
        );
        bool isSent = await ResponseWriter.SendPiecesAsync(context.Response.BodyWriter, bytes, context.RequestAborted);
        account.Sending.End();
        return isSent;
    }
}
