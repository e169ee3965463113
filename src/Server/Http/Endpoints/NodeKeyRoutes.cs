using System.Buffers;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Hosting;

namespace Diststore.Server.Http.Endpoints;

/// <summary>
/// <c>GET /list</c>: streams all keys of one node. It reads the next page when the client has read the page before.
/// Each page reserves memory in the <see cref="MemoryLimiter"/>, which disconnects slow clients when memory is scarce.
/// </summary>
internal sealed class NodeKeyRoutes(
    INodeAccess nodes,
    ServerOptions options,
    MemoryLimiter memory,
    TimeProvider time,
    IHostApplicationLifetime lifetime
)
{
    // Memory for a page of 1 MiB of keys: 2 MiB of strings, and the lines made of them.
    private const long PageBytes = 3 << 20;

    // Lines are sent in pieces of about this size.
    private const int PieceBytes = 8 * 1024;

    private const int LastBeforeSurrogates = 0xD7FF;
    private const int FirstAfterSurrogates = 0xE000;

    // Longer than the limiter needs to disconnect slow clients.
    private static readonly TimeSpan MemoryTimeout = 3 * MemoryLimiter.Grace;

    private static readonly TimeSpan BusyPause = TimeSpan.FromMilliseconds(200);

    private int _open; // running listings; interlocked

    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> node = [null];
        return target.TryGetParameters(["node"], node, out string? problem)
            ? InvokeAsync(context, node[0])
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
    }

    private async Task InvokeAsync(HttpContext context, string? node)
    {
        try
        {
            await (
                Interlocked.Increment(ref _open) <= options.MaxNodeListings
                    ? ServeAsync(context, node)
                    : ResponseWriter.WriteUnavailable(
                        context,
                        ProblemType.Busy,
                        $"this process already serves {options.MaxNodeListings} listings"
                    )
            );
        }
        catch (Exception exception) when (exception is OperationCanceledException or ClientTooSlowException)
        {
            // The client disconnected or reads nothing, or this process is stopping.
            await ResponseWriter.WriteUnavailable(context, ProblemType.NotKnown, "this process is stopping");
        }
        finally
        {
            Interlocked.Decrement(ref _open);
        }
    }

    private async Task ServeAsync(HttpContext context, string? node)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(
            context.RequestAborted,
            lifetime.ApplicationStopping
        );
        var sink = new StreamSink(context.Response.BodyWriter, options.ChangeReadTimeout, time, ended.Token);
        bool isFirst = true;
        string? after = null;
        while (isFirst || after is not null)
        {
            // Holds no page while it waits for memory.
            using MemoryLease lease = memory.Open(MemoryUse.Response);
            if (!await lease.AcquireAsync(Math.Min(PageBytes, memory.MaxBytes / 2), MemoryTimeout, ended.Token))
            {
                // Aborts a response that has started. A clean end would mean that the client has all keys.
                await Problems.WriteAsync(context, ApiProblem.Busy);
                return;
            }

            (bool isSent, node, after) = await ServePageAsync(context, sink, lease, node, after, ended.Token);
            if (!isSent)
            {
                return;
            }

            isFirst = false;
        }
    }

    // Sends one page and returns where the next one begins.
    private async Task<(bool IsSent, string? Node, string? Next)> ServePageAsync(
        HttpContext context,
        StreamSink sink,
        MemoryLease lease,
        string? node,
        string? after,
        CancellationToken cancellationToken
    )
    {
        string? prefix = RequestAccess.PrefixOf(context);
        KeysResult page = after is null
            ? await ReadAsync(node, null, prefix, cancellationToken)
            : await ReadWithRetriesAsync(node, after, prefix, cancellationToken);
        if (page.Outcome != KeysOutcome.Page)
        {
            // Aborts a response that has started.
            await (
                page.Outcome == KeysOutcome.UnknownNode
                    ? Problems.WriteAsync(context, ApiProblem.UnknownNode(node))
                    : ResponseWriter.WriteUnavailable(
                        context,
                        page.Outcome == KeysOutcome.Busy ? ProblemType.Busy : ProblemType.NotKnown,
                        page.Detail ?? nodes.NotReadyReason ?? "the node does not respond"
                    )
            );
            return (false, null, null);
        }

        if (after is null)
        {
            ResponseWriter.SetStreamHeaders(context, KnownHeaders.PlainText!, page.Node);
            if (context.Request.IsHead())
            {
                return (false, null, null);
            }
        }

        await using CancellationTokenRegistration tooSlow = lease
            .EnforceMinimumRate()
            .UnsafeRegister(static context => ((HttpContext)context!).Abort(), context);
        await SendAsync(sink, page, lease);
        return (true, page.Node, page.Next);
    }

    private static async Task SendAsync(StreamSink sink, KeysResult page, MemoryLease lease)
    {
        var lines = new ArrayBufferWriter<byte>(2 * PieceBytes);
        foreach (string key in page.Keys)
        {
            Encoding.UTF8.GetBytes(Line(key), lines);
            if (lines.WrittenCount >= PieceBytes)
            {
                await sink.WriteAsync(lines.WrittenMemory);
                lease.Progress(lines.WrittenCount);
                lines.ResetWrittenCount();
            }
        }

        await sink.WriteAsync(lines.WrittenMemory);

        // Kestrel must have all bytes before the lease ends.
        await sink.FlushAsync();
    }

    // Retries while the node is busy. Otherwise new listings would break off those that have started.
    private async ValueTask<KeysResult> ReadWithRetriesAsync(
        string? node,
        string after,
        string? prefix,
        CancellationToken cancellationToken
    )
    {
        long started = time.GetTimestamp();
        KeysResult page;
        while (
            (page = await ReadAsync(node, after, prefix, cancellationToken)).Outcome == KeysOutcome.Busy
            && time.GetElapsedTime(started) < options.NodeListingRetryTime
        )
        {
            await Task.Delay(BusyPause, time, cancellationToken);
        }

        return page;
    }

    // Leaves out keys without the prefix, and ends the listing after it. A page may be empty although more keys follow.
    private async ValueTask<KeysResult> ReadAsync(
        string? node,
        string? after,
        string? prefix,
        CancellationToken cancellationToken
    )
    {
        // A call to another node can ignore the token.
        string? start = after ?? (prefix is null ? null : TextBefore(prefix));
        KeysResult page = await nodes
            .GetKeysAsync(node, start, cancellationToken)
            .AsTask()
            .WaitAsync(cancellationToken);
        return prefix is null
            ? page
            : page with
            {
                Keys = Array.FindAll(page.Keys, key => key.StartsWith(prefix, StringComparison.Ordinal)),
                Next =
                    page.Next?.StartsWith(prefix, StringComparison.Ordinal) == false
                    && KeyOrder.Instance.Compare(page.Next, prefix) > 0
                        ? null
                        : page.Next,
            };
    }

    // Returns a text that is smaller than all keys with the prefix, and larger than nearly all smaller keys: the last
    // code point is decremented, and the highest one follows.
    private static string TextBefore(string prefix)
    {
        _ = Rune.DecodeLastFromUtf16(prefix, out Rune last, out int length);
        int before = last.Value == FirstAfterSurrogates ? LastBeforeSurrogates : last.Value - 1;
        return $"{prefix.AsSpan(0, prefix.Length - length)}{new Rune(before)}\U0010FFFF";
    }

    // Escapes line breaks, so that each line is one key.
    private static string Line(string key) =>
        key.AsSpan().IndexOfAny('%', '\r', '\n') < 0
            ? key + "\n"
            : key.Replace("%", "%25", StringComparison.Ordinal)
                .Replace("\r", "%0D", StringComparison.Ordinal)
                .Replace("\n", "%0A", StringComparison.Ordinal) + "\n";
}
