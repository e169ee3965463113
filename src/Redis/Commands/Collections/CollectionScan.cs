using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Collections;

/// <summary>HSCAN, SSCAN and ZSCAN. As in Redis, the pattern filters elements after they were read.</summary>
internal static class CollectionScan
{
    // Leaves room in a reply for its header, and for the rest of the last bucket.
    private const int SpareBytes = 16 << 10;

    private const int MaxScoreLength = 26;

    public static void Evaluate(CommandContext context)
    {
        long cursor = ScanOptions.ReadCursor(context[2]);
        Collection collection = context.Open();
        ValueKind kind = collection.Kind;
        List<Field> fields = [];
        long next = 0;
        bool hasValues = false;

        // Redis ignores the options if the key does not exist.
        if (collection.Items.Count > 0)
        {
            var options = ScanOptions.Read(context.Arguments, cursorAt: 2, allowsNoValues: kind == ValueKind.Hash);
            var scan = new FieldScan(cursor, options.Count, RoomIn(context.Reply), field => ReplyBytesOf(field, kind));
            hasValues = kind != ValueKind.Set && !options.OmitsValues;
            fields =
                kind == ValueKind.SortedSet
                    ? new SortedSet(collection).Scan(scan, out next).ConvertAll(FieldOf)
                    : new FieldTable(collection).Scan(scan, out next);
            fields.RemoveAll(field => !Glob.Matches(options.Pattern, field.Name.Span, context.Keys));
        }

        context.Reply.Array(2);
        context.Reply.Bulk(Numbers.Format(next));
        context.Reply.Array(hasValues ? 2 * fields.Count : fields.Count);
        fields.ForEach(field => CollectionCommands.WriteField(context.Reply, field, hasValues));
    }

    // A large command gets no more room. Otherwise a step that is too slow for a normal command would grow, and could
    // be too slow for a large one too.
    private static long RoomIn(RespWriter reply) =>
        Math.Min(reply.MaxBytes - reply.Length, CommandLimits.Normal.WrittenBytes) - SpareBytes;

    // An upper bound. A field counts even if the reply omits it or its value, so this also limits the bytes read.
    private static int ReplyBytesOf(Field field, ValueKind kind) =>
        kind switch
        {
            ValueKind.Set => BulkBytesOf(field.Name.Length),
            ValueKind.SortedSet => BulkBytesOf(field.Name.Length) + BulkBytesOf(MaxScoreLength),
            _ => BulkBytesOf(field.Name.Length) + BulkBytesOf(field.Value.Length),
        };

    private static int BulkBytesOf(int length) =>
        length + (length < 100 ? "$99\r\n\r\n".Length : "$99999999\r\n\r\n".Length);

    // A scan returns scores as strings, also in RESP3.
    private static Field FieldOf(Member member) =>
        new(member.Name, Encoding.ASCII.GetBytes(Numbers.Format(member.Score)));
}
