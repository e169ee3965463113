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
/// <c>GET /list</c>: streams all keys of one node. The next page of keys is fetched from the node only after the
/// previous page has been sent. Each page reserves memory in the <see cref="MemoryLimiter"/>, which disconnects slow
/// clients when memory is scarce.
/// </summary>
internal sealed class NodeKeyRoutes(
    INodeAccess nodes,
    ServerOptions options,
    MemoryLimiter memory,
    TimeProvider time,
    IHostApplicationLifetime lifetime
)
{
    // The memory that is reserved for one page. A page has up to 1 MiB of keys as UTF-8, which take 2 MiB as .NET
    // strings. The third MiB is for the lines of the response.
    private const long PageBytes = 3 * 1024 * 1024;

    // Lines are sent in pieces of about this size.
    private const int PieceBytes = 8 * 1024;

    // The code points on both sides of the range of UTF-16 surrogates, which cannot occur in a key.
    private const int LastBeforeSurrogates = 0xD7FF;
    private const int FirstAfterSurrogates = 0xE000;

    // The maximum wait for the memory of a page. The MemoryLimiter needs at least one RateWindow to detect and
    // disconnect slow clients. This wait is longer, so that the memory of such clients becomes free in time.
    private static readonly TimeSpan MemoryTimeout = 3 * MemoryLimiter.RateWindow;

    private static readonly TimeSpan BusyPause = TimeSpan.FromMilliseconds(200);

    private int _openListings; // interlocked

    public async Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        if (!target.TryGetParameter("node", out string? node, out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        try
        {
            if (Interlocked.Increment(ref _openListings) > options.MaxNodeListings)
            {
                string detail = $"this process already serves {options.MaxNodeListings} listings";
                await ResponseWriter.WriteUnavailableAsync(context, ProblemType.Busy, detail);
                return;
            }

            await ServeAsync(context, node);
        }
        catch (Exception exception) when (exception is OperationCanceledException or ClientTooSlowException)
        {
            // The client disconnected or reads nothing, or this process is stopping. The text below names only the
            // stop, because a client that has disconnected or reads nothing never sees the text. If the response has
            // started, WriteUnavailableAsync aborts the connection instead.
            await ResponseWriter.WriteUnavailableAsync(
                context,
                ProblemType.ReadUnavailable,
                "this process is stopping"
            );
        }
        finally
        {
            Interlocked.Decrement(ref _openListings);
        }
    }

    private async Task ServeAsync(HttpContext context, string? node)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(
            context.RequestAborted,
            lifetime.ApplicationStopping
        );

        // ChangeReadTimeout ends a response whose client reads nothing. Despite its name, it applies to listings too.
        var sink = new StreamSink(context.Response.BodyWriter, options.ChangeReadTimeout, time, ended.Token);
        PageStart? start = new PageStart(node, After: null);
        while (start is not null)
        {
            // Each page has its own lease, so the listing holds no memory while it waits for memory.
            using MemoryLease lease = memory.Open(MemoryUse.Response);

            // The MemoryLimiter gives responses at most half of its MaxBytes, so a larger reservation would fail.
            long reservedBytes = Math.Min(PageBytes, memory.MaxBytes / 2);
            if (!await lease.AcquireAsync(reservedBytes, MemoryTimeout, ended.Token))
            {
                // If the response has started, Problems.WriteAsync aborts the connection. After a clean end, the client
                // would assume that it has all keys.
                await Problems.WriteAsync(context, ApiProblem.Busy);
                return;
            }

            start = await ServePageAsync(context, sink, lease, start.Value, ended.Token);
        }
    }

    // Sends one page. Returns the start of the next page, or null if the response is complete or has failed.
    private async Task<PageStart?> ServePageAsync(
        HttpContext context,
        StreamSink sink,
        MemoryLease lease,
        PageStart start,
        CancellationToken cancellationToken
    )
    {
        string? prefix = RequestAccess.PrefixOf(context);
        KeysResult page = await ReadWithRetriesAsync(start, prefix, cancellationToken);
        if (page.Outcome != KeysOutcome.Page)
        {
            // If the response has started, Problems.WriteAsync aborts the connection.
            await Problems.WriteAsync(context, ToProblem(page, start.Node));
            return null;
        }

        bool isFirstPage = start.After is null;
        if (isFirstPage)
        {
            ResponseWriter.SetStreamHeaders(context, KnownHeaders.PlainText!, page.Node);
            if (context.Request.IsHead())
            {
                return null;
            }
        }

        await using CancellationTokenRegistration abortIfSlow = ResponseWriter.AbortIfTooSlow(context, lease);
        await SendAsync(sink, page, lease);
        return page.Next is null ? null : new PageStart(page.Node, page.Next);
    }

    private ApiProblem ToProblem(KeysResult failed, string? node)
    {
        if (failed.Outcome == KeysOutcome.UnknownNode)
        {
            return ApiProblem.UnknownNode(node);
        }

        string type = failed.Outcome == KeysOutcome.Busy ? ProblemType.Busy : ProblemType.ReadUnavailable;
        string? reason = failed.Detail ?? nodes.NotReadyReason;
        return ApiProblem.Unavailable(type, reason ?? "the node does not respond");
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
                lease.ReportProgress(lines.WrittenCount);
                lines.ResetWrittenCount();
            }
        }

        await sink.WriteAsync(lines.WrittenMemory);

        // ServeAsync disposes of the lease after this page. Flush before that, so that the page's memory stays reserved
        // while a slow client reads the rest.
        await sink.FlushAsync();
    }

    // Reads a page. After the first page, retries while the node is busy. The response has then started, so a failed
    // read would abort the connection. Without retries, new listings that make the node busy could break the listings
    // that are under way.
    private async ValueTask<KeysResult> ReadWithRetriesAsync(
        PageStart start,
        string? prefix,
        CancellationToken cancellationToken
    )
    {
        long started = time.GetTimestamp();
        while (true)
        {
            KeysResult page = await ReadAsync(start.Node, start.After, prefix, cancellationToken);
            bool mayRetry = start.After is not null && time.GetElapsedTime(started) < options.NodeListingRetryTime;
            if (page.Outcome != KeysOutcome.Busy || !mayRetry)
            {
                return page;
            }

            await Task.Delay(BusyPause, time, cancellationToken);
        }
    }

    // Reads a page. "prefix" is the key prefix to which the request's bearer token is limited, or null. If there is a
    // prefix, the page has only keys that begin with the prefix, and its Next is null once no such key can follow. A
    // page may be empty although more keys follow.
    private async ValueTask<KeysResult> ReadAsync(
        string? node,
        string? after,
        string? prefix,
        CancellationToken cancellationToken
    )
    {
        if (after is null && prefix is not null)
        {
            after = TextBefore(prefix);
        }

        // WaitAsync is needed because a call to another node can ignore the cancellation token.
        Task<KeysResult> read = nodes.GetKeysAsync(node, after, cancellationToken).AsTask();
        KeysResult page = await read.WaitAsync(cancellationToken);
        return prefix is null ? page : KeepKeysWithPrefix(page, prefix);
    }

    private static KeysResult KeepKeysWithPrefix(KeysResult page, string prefix)
    {
        string[] keys = Array.FindAll(page.Keys, key => key.StartsWith(prefix, StringComparison.Ordinal));
        bool isPastPrefix =
            page.Next is { } next
            && !next.StartsWith(prefix, StringComparison.Ordinal)
            && KeyOrder.Instance.Compare(next, prefix) > 0;
        return page with { Keys = keys, Next = isPastPrefix ? null : page.Next };
    }

    // Returns a text that sorts just before all keys with the prefix, so that the listing skips nearly all smaller
    // keys. The method decrements the last code point of the prefix, and appends the highest code point: "ab" becomes
    // "aa\U0010FFFF".
    private static string TextBefore(string prefix)
    {
        _ = Rune.DecodeLastFromUtf16(prefix, out Rune last, out int length);
        int before = last.Value == FirstAfterSurrogates ? LastBeforeSurrogates : last.Value - 1;
        return $"{prefix.AsSpan(0, prefix.Length - length)}{new Rune(before)}\U0010FFFF";
    }

    // Escapes line breaks, so that each line is one key.
    private static string Line(string key)
    {
        if (!key.AsSpan().ContainsAny('%', '\r', '\n'))
        {
            return key + "\n";
        }

        string escaped = key.Replace("%", "%25").Replace("\r", "%0D").Replace("\n", "%0A");
        return escaped + "\n";
    }

    /// <summary>
    /// The start of a page. <c>Node</c> is the node whose keys are listed; null for the node that handles the request.
    /// <c>After</c> is the key after which the page starts; null for the first page.
    /// </summary>
    private readonly record struct PageStart(string? Node, string? After);
}
