using System.Buffers;
using System.Collections;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;

namespace Diststore.Grains.Tests;

/// <summary>
/// Messages with texts of any length. The serializer reserves enough space after the length of a text. Only codecs that
/// write texts themselves must take care, see <c>EntryCodec</c>.
/// </summary>
public sealed class MessageTextTests : IDisposable
{
    private static readonly MasterId Id = new("n", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterView View = new(3, Guid.NewGuid(), Id, null, false);

    private readonly ServiceProvider _services = new ServiceCollection().AddSerializer().BuildServiceProvider();

    public static TheoryData<string> Characters => new("k", "ä", "\u20ac", "\U0001F600");

    private Serializer Serializer => _services.GetRequiredService<Serializer>();

    public void Dispose() => _services.Dispose();

    [Theory]
    [MemberData(nameof(Characters))]
    public void A_long_text_can_begin_anywhere_in_a_buffer_segment(string character)
    {
        string text = string.Concat(
            Enumerable.Repeat(character, 1024 / System.Text.Encoding.UTF8.GetByteCount(character))
        );
        foreach (object message in Messages(text))
        {
            for (int before = 0; before < 2 * 16; before++)
            {
                object[] sent = [new byte[before], message];
                object[] received = Serializer.Deserialize<object[]>(Serialized(sent))!;
                Assert.True(Same(message, received[1]), $"{message} is now {received[1]}");
            }
        }
    }

    private static object[] Messages(string text) =>
        [
            new Write(text, [1, 2], text, TimeSpan.FromSeconds(3), new Condition(new VersionMatch(true, []), null)),
            new ListQuery(text, text, 5, IsStrong: true),
            new ListedKey(text, new LogPosition(1, 2), 3, text, DateTimeOffset.UnixEpoch, [1]),
            new Reply<ListResult>(
                new([new ListedKey(text, new LogPosition(1, 2), 3, null)], text, new LogPosition(1, 2)),
                Refusal.Busy("why"),
                "node"
            ),
            new Reply<KeysResult>(new([text, "k", text], text), Node: "node"),
            new RoleResult(new Refusal(RefusalCode.NotAllowed, text), Node: "node"),
            new RoleResult(Doubt: text, View: View),
            new SyncPageRequest(View, Id, text, 7),
            new FetchRequest(
                text,
                TimeSpan.FromSeconds(1),
                IsStrong: true,
                MinSequence: 5,
                IncludesLocalOnlyHolders: true
            ),
            new ChangedKey(text, new LogPosition(1, 2)),
            new ForwardedWrite(4, new Write(text, null).AsRequest(new IdempotencyToken(text, [1]))),
            new Transaction(
                [new Write(text, null, Kind: WriteKind.Add, Increment: 3)],
                [new KeyCondition(text, Condition.Absent)]
            ),
        ];

    private byte[] Serialized(object[] sent)
    {
        var segments = new SmallSegments();
        Serializer.Serialize(sent, segments);
        return segments.ToArray();
    }

    // Compares members, because arrays and conditions have reference equality.
    private static bool Same(object? one, object? other) =>
        (one, other) switch
        {
            (null, null) => true,
            (null, _) or (_, null) => false,
            (string, _) or (ValueType and not ChangedKey, _) => one.Equals(other),
            (IEnumerable left, IEnumerable right) => left.Cast<object>()
                .Zip(right.Cast<object>(), Same)
                .All(static same => same)
                && left.Cast<object>().Count() == right.Cast<object>().Count(),
            _ => one.GetType() == other.GetType()
                && one.GetType()
                    .GetProperties()
                    .Where(static member => member.GetIndexParameters().Length == 0 && member.CanWrite)
                    .All(member => Same(member.GetValue(one), member.GetValue(other))),
        };

    // The smallest segments, so that texts begin at every distance from a segment's end.
    private sealed class SmallSegments : IBufferWriter<byte>
    {
        private const int SegmentBytes = 16;

        private readonly MemoryStream _written = new();
        private byte[] _segment = [];

        public void Advance(int count) => _written.Write(_segment, 0, count);

        public Memory<byte> GetMemory(int sizeHint = 0) => _segment = new byte[Math.Max(sizeHint, SegmentBytes)];

        public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

        public byte[] ToArray() => _written.ToArray();
    }
}
