using System.Buffers;
using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Responses;
using Diststore.Server.Formats;
using Microsoft.AspNetCore.Http;
using Microsoft.Net.Http.Headers;

namespace Diststore.HttpApi.Changes;

/// <summary>
/// Formats changes as server-sent events (WHATWG HTML, section 9.2) or as lines of JSON. The <i>id</i> of a change is
/// its resume token.
/// </summary>
internal sealed class ChangeFormat(bool isServerSentEvents)
{
    // A value is encoded in pieces of this size. The Base64 of one piece fits into any chunk of a ChunkedBuffer. The
    // size is a multiple of three, so a piece needs no padding, and the Base64 of the pieces can be concatenated.
    private const int ValuePieceBytes = ChunkedBuffer.MinChunkBytes / 4 * 3;

    private static readonly ReadOnlyMemory<byte> ValueBegins = ",\"value\":\""u8.ToArray();
    private static readonly ReadOnlyMemory<byte> ValueEnds = "\"}"u8.ToArray();

    private readonly ReadOnlyMemory<byte> _terminator = Encoding.ASCII.GetBytes(isServerSentEvents ? "\n\n" : "\n");

    /// <summary>Server-sent events.</summary>
    public static ChangeFormat Events { get; } = new(isServerSentEvents: true);

    /// <summary>One JSON object per line.</summary>
    public static ChangeFormat Lines { get; } = new(isServerSentEvents: false);

    public string ContentType => isServerSentEvents ? "text/event-stream" : "application/x-ndjson";

    /// <summary>The message that ends a stream whose position is no longer available.</summary>
    public ReadOnlyMemory<byte> Gone { get; } =
        Encoding.ASCII.GetBytes(isServerSentEvents ? "event: gone\ndata: {\"gone\":true}\n\n" : "{\"gone\":true}\n");

    /// <summary>
    /// Returns the format for a request: <see cref="Events"/> if the <c>Accept</c> header names that format and does
    /// not prefer <see cref="Lines"/>. Otherwise returns <see cref="Lines"/>.
    /// </summary>
    public static ChangeFormat Of(HttpRequest request)
    {
        double eventsQuality = 0;
        double linesQuality = 0;
        if (MediaTypeHeaderValue.TryParseList(request.Headers.Accept, out IList<MediaTypeHeaderValue>? accepted))
        {
            foreach (MediaTypeHeaderValue type in accepted)
            {
                double quality = type.Quality ?? 1;
                if (type.MediaType.Equals(Events.ContentType, StringComparison.OrdinalIgnoreCase))
                {
                    eventsQuality = quality;
                }
                else if (type.MediaType.Equals(Lines.ContentType, StringComparison.OrdinalIgnoreCase))
                {
                    linesQuality = quality;
                }
            }
        }

        return eventsQuality > 0 && eventsQuality >= linesQuality ? Events : Lines;
    }

    /// <summary>
    /// Returns the message for an idle stream. The message's id is <paramref name="scanned"/>, the position through
    /// which the log was searched for changes, so that the client can resume there. As a server-sent event the message
    /// has no data, so browsers store the id but dispatch no event. If <paramref name="scanned"/> is the start of the
    /// log, which has no id, the message is only a comment (for server-sent events) or an empty line.
    /// </summary>
    public byte[] Heartbeat(ResumeToken scanned)
    {
        string text;
        if (isServerSentEvents)
        {
            text = scanned.IsStart ? ": \n\n" : $"id: {scanned}\n\n";
        }
        else
        {
            text = scanned.IsStart ? "\n" : $"{{\"id\":\"{scanned}\"}}\n";
        }

        return Encoding.ASCII.GetBytes(text);
    }

    /// <summary>Returns the message that the changes so far are whole batches, and end at that position.</summary>
    public byte[] BatchEnd(ResumeToken position)
    {
        string json = $"{{\"id\":\"{position}\",\"batchEnd\":true}}";
        return Encoding.ASCII.GetBytes(
            isServerSentEvents ? $"id: {position}\nevent: batch-end\ndata: {json}\n\n" : $"{json}\n"
        );
    }

    /// <summary>
    /// Writes a change. <paramref name="value"/> is null for a deletion, or if the client wants no values.
    /// </summary>
    public void Write(IBufferWriter<byte> writer, EntryHeader entry, byte[]? value, ResumeToken changeId)
    {
        string id = changeId.ToString();
        if (isServerSentEvents)
        {
            string eventType = entry.IsTombstone ? "delete" : "put";
            writer.Write(Encoding.ASCII.GetBytes($"id: {id}\nevent: {eventType}\ndata: "));
        }

        // An error for the whole stream would stop each watcher at this key for good.
        ApiProblem? paged = value is null ? null : ApiProblem.IfPaged(entry.Key, entry.Format);
        byte[] json = JsonWithoutValue(entry, id, paged?.Detail);
        if (value is null || paged is not null)
        {
            writer.Write(json);
        }
        else
        {
            // Leave out the closing brace, so that the value becomes the last member of the object.
            writer.Write(json.AsSpan(0, json.Length - 1));
            writer.Write(ValueBegins.Span);
            WriteBase64(writer, value);
            writer.Write(ValueEnds.Span);
        }

        writer.Write(_terminator.Span);
    }

    private static void WriteBase64(IBufferWriter<byte> writer, byte[] value)
    {
        for (int at = 0; at < value.Length; at += ValuePieceBytes)
        {
            ReadOnlySpan<byte> piece = value.AsSpan(at, Math.Min(ValuePieceBytes, value.Length - at));
            Span<byte> destination = writer.GetSpan(Base64.GetMaxEncodedToUtf8Length(piece.Length));
            Base64.EncodeToUtf8(piece, destination, out _, out int written);
            writer.Advance(written);
        }
    }

    private static byte[] JsonWithoutValue(EntryHeader entry, string id, string? valueError)
    {
        var buffer = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(buffer, JsonText.Readable))
        {
            json.WriteStartObject();
            json.WriteString("id", id);
            json.WriteString("key", entry.Key);
            json.WriteString("version", entry.Version.ToString());
            json.WriteBoolean("deleted", entry.IsTombstone);
            if (!entry.IsTombstone)
            {
                json.WriteString("contentType", KnownHeaders.MediaTypeOf(entry.Format));
                json.WriteNumber("size", entry.ValueBytes);
                if (entry.ExpiresAt is { } at)
                {
                    json.WriteString("expiresAt", Rfc3339.Format(at));
                }
            }

            if (valueError is not null)
            {
                json.WriteString("valueError", valueError);
            }

            json.WriteEndObject();
        }

        return buffer.WrittenSpan.ToArray();
    }
}
