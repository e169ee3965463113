using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Collections;

/// <summary>
/// A query for a page of any collection. Its reply is the JSON of <c>/v1/elements</c>; empty if the key is missing.
/// </summary>
/// <param name="Key">The stored key.</param>
/// <param name="Offset">The rank of the first element. A negative one counts from the end.</param>
/// <param name="Limit">The most elements, and the most groups of a stream.</param>
[GenerateSerializer, Immutable, Alias("redis.readelements")]
internal sealed record ReadElements(
    [property: Id(0)] string Key,
    [property: Id(1)] long Offset,
    [property: Id(2)] int Limit
) : StoreCommand
{
    public const int MaxLimit = 1000;

    // No further element begins after this many bytes of JSON.
    private const int PageBytes = 1 << 20;

    // In a JSON string, each of these would take six bytes.
    private static readonly SearchValues<byte> ControlBytes = SearchValues.Create([
        .. Enumerable.Range(0, 32).Append(127).Except([9, 10, 13]).Select(static code => (byte)code),
    ]);

    public override string[] AllKeys => [Key];

    public override bool IsQuery => true;

    public override bool IsValid => IsValidKey(Key) && Limit is > 0 and <= MaxLimit;

    public override byte[] Evaluate(KeySpace keys)
    {
        if (keys.Find(Key) is not { } header)
        {
            return [];
        }

        ValueKind kind = CollectionValues.KindOf(header.Format);
        CommandContext.Require(kind != ValueKind.String, Errors.WrongType);
        Collection collection = Collection.Open(keys, Key, kind);
        long length = collection.Items.Count;
        long first = Math.Clamp(Offset < 0 ? length + Offset : Offset, 0, length);

        var buffer = new ArrayBufferWriter<byte>();
        using var json = new Utf8JsonWriter(buffer, new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping });
        json.WriteStartObject();
        json.WriteString("type", CollectionValues.NameOf(kind));
        json.WriteString("version", header.Version.ToString());
        json.WriteNumber("length", length);
        json.WriteNumber("offset", first);
        if (kind == ValueKind.Stream)
        {
            var stream = new EntryStream(collection);
            WriteRows(json, "groups", stream.Groups.All.Take(Limit).Select(group => PartsOf(new(stream, group))));
        }

        IEnumerable<Item> items = collection.Items.Read(first, Math.Min(Limit, length - first));
        WriteRows(json, "elements", items.Select(item => PartsOf(kind, item)));
        json.WriteEndObject();
        json.Flush();
        keys.CountWork(buffer.WrittenCount);
        return buffer.WrittenSpan.ToArray();
    }

    private static ReadOnlyMemory<byte>[] PartsOf(ValueKind kind, Item item) =>
        kind switch
        {
            ValueKind.List => [item.Value],
            ValueKind.Set => [item.Key[CollectionValues.HashBytes..]],
            ValueKind.Hash => [item.Key[CollectionValues.HashBytes..], item.Value],
            ValueKind.SortedSet =>
            [
                item.Key[CollectionValues.ScoreBytes..],
                Text(Numbers.Format(CollectionValues.ReadScore(item.Key.Span))),
            ],
            _ => [Text(StreamIds.Read(item.Key).ToText()), .. StreamRecord.Read(item.Key, item.Value).Parts],
        };

    private static ReadOnlyMemory<byte>[] PartsOf(ConsumerGroup group) =>
        [
            group.Name,
            Text($"{group.Consumers.Count}"),
            Text($"{group.Pending.Count}"),
            Text(group.LastId.ToText()),
            Text($"{group.Lag}"),
        ];

    private static byte[] Text(string text) => Encoding.ASCII.GetBytes(text);

    private static void WriteRows(Utf8JsonWriter json, string name, IEnumerable<ReadOnlyMemory<byte>[]> rows)
    {
        json.WriteStartArray(name);
        long end = json.BytesCommitted + json.BytesPending + PageBytes;
        foreach (ReadOnlyMemory<byte>[] row in rows)
        {
            json.WriteStartArray();
            Array.ForEach(row, part => WritePart(json, part.Span));
            json.WriteEndArray();
            if (json.BytesCommitted + json.BytesPending >= end)
            {
                break;
            }
        }

        json.WriteEndArray();
    }

    private static void WritePart(Utf8JsonWriter json, ReadOnlySpan<byte> part)
    {
        if (Utf8.IsValid(part) && !part.ContainsAny(ControlBytes))
        {
            json.WriteStringValue(part);
            return;
        }

        json.WriteStartObject();
        json.WriteBase64String("base64", part);
        json.WriteEndObject();
    }
}
