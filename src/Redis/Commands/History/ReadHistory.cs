using System.Buffers;
using System.Text;
using System.Text.Json;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands.History;

/// <summary>A query for a page of whole histories, in key order. Its reply is the JSON of <c>/v1/history</c>.</summary>
/// <param name="Prefix">The prefix of the keys, or the only key.</param>
/// <param name="IsKey">True for the history of one key.</param>
/// <param name="After">The key after which the page begins.</param>
/// <param name="Limit">The most keys.</param>
[GenerateSerializer, Immutable, Alias("redis.readhistory")]
internal sealed record ReadHistory(
    [property: Id(0)] string Prefix,
    [property: Id(1)] bool IsKey,
    [property: Id(2)] string? After = null,
    [property: Id(3)] int Limit = 1
) : Command
{
    public const int MaxLimit = 1000;

    // No further key begins after this many bytes of JSON.
    private const int PageBytes = 1 << 20;

    public override bool IsQuery => true;

    public void Evaluate(KeySpace keys, RespWriter reply)
    {
        long? since = new HistoryCoverage(keys.ValueOf(SystemKeys.HistoryCoverage)).SinceOf(Prefix);
        long oldest = keys.Now.ToUnixTimeMilliseconds() - HistoryIndex.Retention;
        bool isCovered = since is not null && Encoding.UTF8.GetByteCount(Prefix) <= HistoryIndex.MaxKeyBytes;

        var buffer = new ArrayBufferWriter<byte>();
        using var json = new Utf8JsonWriter(buffer);
        json.WriteStartObject();
        json.WriteString("now", keys.Now.UtcDateTime);
        if (isCovered)
        {
            WriteSince(json, Math.Max(since!.Value, oldest));
        }

        json.WriteStartArray("keys");
        (IEnumerable<string> indexKeys, string? next) = FindIndexes(keys);
        string? last = null;
        foreach (string indexKey in indexKeys)
        {
            if (json.BytesCommitted + json.BytesPending >= PageBytes)
            {
                next = last;
                break;
            }

            last = indexKey;
            var index = HistoryIndex.Decode(SystemKeys.TaskIdOf(indexKey), keys.ValueOf(indexKey));
            json.WriteStartObject();
            json.WriteString("key", index.Key);
            WriteSince(json, Math.Max(index.CompleteSince, Math.Max(since ?? 0, oldest)));
            json.WriteStartArray("records");

            // A repair of a damaged store can have lost a record.
            foreach (byte[] record in index.RecordKeys.Reverse().Select(keys.ValueOf).OfType<byte[]>())
            {
                json.WriteRawValue(record, skipInputValidation: true);
            }

            json.WriteEndArray();
            json.WriteEndObject();
        }

        json.WriteEndArray();
        json.WriteString("next", next is null ? null : SystemKeys.TaskIdOf(next));
        json.WriteEndObject();
        json.Flush();
        reply.Raw(buffer.WrittenSpan);
    }

    private static void WriteSince(Utf8JsonWriter json, long time) =>
        json.WriteString("completeSince", DateTimeOffset.FromUnixTimeMilliseconds(time).UtcDateTime);

    private (IEnumerable<string> Keys, string? Next) FindIndexes(KeySpace keys)
    {
        string first = HistoryIndex.KeyOf(Prefix);
        if (IsKey)
        {
            return (keys.Find(first) is null ? [] : [first], null);
        }

        HeaderPage page = keys.Scan(first, After is null ? null : HistoryIndex.KeyOf(After), Limit);
        return (page.Headers.Select(static header => header.Key), page.Next);
    }
}
