using System.Buffers;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Responses;
using Diststore.Server.Connections;
using Microsoft.Extensions.Logging;

namespace Diststore.HttpApi.Changes;

/// <summary>
/// Reads and formats changes for all streams of this process. A <i>stream</i> is one response of <c>GET
/// /v1/changes</c>. Streams with the same position, filter and format share a read in flight. Thread-safe.
/// </summary>
internal sealed partial class ChangeFeed(
    IDiststore diststore,
    ClientScheduler scheduler,
    ILogger logger,
    CancellationToken stopping
)
{
    private readonly SingleFlight<(ResumeToken, ChangeFilter, ChangeFormat, bool IsLongPoll), FeedPage> _reads = new();

    public Task<FeedPage> ReadAsync(ChangesQuery query, ChangeFormat format)
    {
        bool isLongPoll = query.Wait > TimeSpan.Zero;
        var key = (query.Since, query.Filter, format, isLongPoll);

        // A running read can have missed a change from just before this call. That is harmless only for a long poll,
        // whose stream always reads again.
        return isLongPoll ? _reads.JoinAsync(key, ReadPageAsync, out _) : _reads.NextAsync(key, ReadPageAsync);

        async Task<FeedPage> ReadPageAsync()
        {
            // The other streams of the previous page are ahead in this queue, so they can still join this read.
            await scheduler.Yield();
            return Format(await diststore.ReadChangesAsync(query, stopping), query.Since, format);
        }
    }

    private FeedPage Format(Reply<ChangesResult> reply, ResumeToken position, ChangeFormat format)
    {
        var text = new ChunkedBuffer();
        if (reply.IsRefused)
        {
            text.Write(reply.Refusal.Code == RefusalCode.Gone ? format.Gone.Span : []);
            return new FeedPage(reply.Refusal, reply.Node, text, position, IsEmpty: false);
        }

        ChangesResult result = reply.Value;
        for (int i = 0; i < result.Count; i++)
        {
            // If the filter omits values, the result has Headers instead of Entries.
            EntryHeader header = result.Headers?[i] ?? EntryHeader.Of(result.Entries[i]);
            if (header.Version <= position.Position)
            {
                LogNotAscending(header.Version, position);
                continue;
            }

            position = result.TokenAt(header.Version);
            format.Write(text, header, result.Headers is null ? result.Entries[i].Value : null, position);
        }

        if (result.Through > position.Position)
        {
            // The log was scanned further than the last change of the page.
            position = result.TokenAt(result.Through);
        }

        return new FeedPage(Refusal: null, reply.Node, text, position, IsEmpty: result.Count == 0, result.EndsBatch);
    }

    [LoggerMessage(1002, LogLevel.Error, "Skipped the change {Version} because it is not newer than {Position}.")]
    private partial void LogNotAscending(LogPosition version, ResumeToken position);
}
