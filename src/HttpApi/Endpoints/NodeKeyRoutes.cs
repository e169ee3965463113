using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.HttpApi.Settings;
using Diststore.Server.Limits;
using Diststore.Server.Settings.Sections;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Hosting;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// <c>GET /list</c>: streams all keys of one node. The next page of keys is fetched from the node only after the
/// previous page has been sent. A listing reserves the memory of one page for all its time, so that it cannot be
/// refused halfway.
/// </summary>
internal sealed class NodeKeyRoutes(
    INamedNodeEntries namedNodeEntries,
    HttpApiOptions options,
    LimitsOptions limits,
    TimeProvider time,
    IHostApplicationLifetime lifetime
)
{
    // The memory that is reserved for one page. A page has up to 1 MiB of keys as UTF-8, which take 2 MiB as .NET
    // strings. The third MiB is for the lines of the response.
    private const long PageBytes = 3 * 1024 * 1024;

    // The code points on both sides of the range of UTF-16 surrogates, which cannot occur in a key.
    private const int LastBeforeSurrogates = 0xD7FF;
    private const int FirstAfterSurrogates = 0xE000;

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
        catch (OperationCanceledException)
        {
            // The client has disconnected, or this process is stopping. If the response has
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

        // A connection gets at most half of the budget.
        ClientAccount account = context.GetAccount();
        if (!account.TryReserve(Math.Min(PageBytes, limits.MaxClientMemory.Bytes / 2)))
        {
            await Problems.WriteAsync(context, ApiProblem.Busy);
            return;
        }

        PageStart? start = new PageStart(node, After: null);
        while (start is not null)
        {
            ended.Token.ThrowIfCancellationRequested();
            start = await ServePageAsync(context, start.Value, ended.Token);
            account.Sending.End();
        }
    }

    // Sends one page. Returns the start of the next page, or null if the response is complete or has failed.
    private async Task<PageStart?> ServePageAsync(
        HttpContext context,
        PageStart start,
        CancellationToken cancellationToken
    )
    {
        PrefixSet readable = RequestAccess.ReadableOf(context);
        string? firstPrefix = readable.IsAll ? null : readable.Prefixes.FirstOrDefault();
        Reply<KeysResult> reply = await ReadWithRetriesAsync(start, firstPrefix, cancellationToken);
        if (reply.IsRefused)
        {
            // If the response has started, Problems.WriteAsync aborts the connection.
            bool isUnknownNode = reply.Refusal.Code == RefusalCode.UnknownNode;
            await Problems.WriteAsync(
                context,
                isUnknownNode ? ApiProblem.UnknownNode(start.Node) : ApiProblem.OfRead(reply.Refusal)
            );
            return null;
        }

        KeysResult page = readable.IsAll ? reply.Value : KeepReadable(reply.Value, readable);
        bool isFirstPage = start.After is null;
        if (isFirstPage)
        {
            ResponseWriter.SetStreamHeaders(context, KnownHeaders.PlainText!, reply.Node);
            if (context.Request.IsHead())
            {
                return null;
            }
        }

        var lines = new ChunkedBuffer();
        foreach (string key in page.Keys)
        {
            Encoding.UTF8.GetBytes(Line(key), lines);
        }

        PageStart? next = page.Next is null ? null : new PageStart(reply.Node, page.Next);
        await lines.SendAsync(context.Response.BodyWriter);
        return next;
    }

    // Reads a page. After the first page, retries while the node is busy. The response has then started, so a failed
    // read would abort the connection. Without retries, new listings that make the node busy could break the listings
    // that are under way.
    private async ValueTask<Reply<KeysResult>> ReadWithRetriesAsync(
        PageStart start,
        string? prefix,
        CancellationToken cancellationToken
    )
    {
        long started = time.GetTimestamp();
        while (true)
        {
            Reply<KeysResult> page = await ReadAsync(start.Node, start.After, prefix, cancellationToken);
            bool mayRetry = start.After is not null && time.GetElapsedTime(started) < options.NodeListingRetryTime;
            if (page.Refusal?.Code != RefusalCode.Busy || !mayRetry)
            {
                return page;
            }

            await Task.Delay(BusyPause, time, cancellationToken);
        }
    }

    // Reads a page. The first one begins at the prefix of the request's access token, if that has one.
    private async ValueTask<Reply<KeysResult>> ReadAsync(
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
        return await namedNodeEntries
            .GetKeysAsync(node, after, cancellationToken)
            .AsTask()
            .WaitAsync(cancellationToken);
    }

    // The page may be empty although more keys follow. Its Next is null once no readable key can follow.
    private static KeysResult KeepReadable(KeysResult page, PrefixSet readable)
    {
        string[] keys = Array.FindAll(page.Keys, readable.Contains);
        string prefix = readable.Prefixes.LastOrDefault("");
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
