using CsCheck;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Tests.Cluster.Nodes.WhoHas;

public sealed class DatagramCodecTests
{
    private const int Header = 22; // bytes

    internal static Gen<LogPosition> Points =>
        Gen.Select(
            Gen.OneOf(Gen.Long[0, 3], Gen.Long[0, long.MaxValue]),
            Gen.Long[0, long.MaxValue],
            (epoch, sequence) => new LogPosition(epoch, sequence)
        );

    internal static Gen<string> ValidKeys =>
        Gen.OneOf(
            Gen.Char['a', 'z'].Array[1, 40].Select(chars => new string(chars)),
            Gen.OneOf(Gen.Const("a"), Gen.Const("é"), Gen.Const("\uFFFD"), Gen.Const("\U0010FFFF"))
                .Array[1, 256]
                .Select(string.Concat),
            Gen.Int[1, DatagramCodec.MaxKeyBytes].Select(length => new string('x', length))
        );

    [Fact]
    public void Every_type_is_read_as_it_was_written()
    {
        Gen<(bool Local, bool Everyone)> asked = Gen.Select(Gen.Bool, Gen.Bool);
        Gen.Select(Gen.ULong, Gen.ULong, ValidKeys, asked)
            .Sample(
                (sender, request, key, flags) =>
                {
                    byte[] buffer = Buffer();
                    int length = DatagramCodec.WriteWhoHas(buffer, sender, request, key, flags.Local, flags.Everyone);
                    Assert.Equal(
                        new Datagram(DatagramType.WhoHas, sender, request)
                        {
                            Key = key,
                            IsForLocalOnly = flags.Local,
                            AsksEveryNode = flags.Everyone,
                        },
                        Read(buffer, length)
                    );

                    foreach (
                        DatagramType type in (DatagramType[])
                            [DatagramType.Have, DatagramType.HaveLocal, DatagramType.None, DatagramType.LacksLocalKey]
                    )
                    {
                        length = DatagramCodec.WriteResponse(buffer, sender, request, type);
                        Assert.Equal(new Datagram(type, sender, request), Read(buffer, length));
                    }
                }
            );
    }

    [Fact]
    public void Several_invalidations_carry_all_changes()
    {
        Gen.Select(ValidKeys, Points, (key, position) => new ChangedKey(key, position))
            .Array[1, 300]
            .Sample(changes =>
            {
                byte[] buffer = Buffer();
                var read = new List<ChangedKey>();
                for (int at = 0; at < changes.Length; )
                {
                    int length = DatagramCodec.WriteInvalidation(buffer, 1, 2, changes.AsSpan(at), out int taken);
                    Assert.InRange(length, Header, DatagramCodec.MaxBytes);
                    Datagram hint = Read(buffer, length);
                    Assert.Equal((DatagramType.Invalidation, taken), (hint.Type, hint.Changes.Length));
                    read.AddRange(hint.Changes);
                    at += taken;
                }

                Assert.Equal(changes, read);
            });
    }

    [Fact]
    public void An_invalidation_is_filled_completely()
    {
        byte[] buffer = Buffer();
        ChangedKey[] changes = [.. Enumerable.Repeat(new ChangedKey("0123456789", new LogPosition(1, 1)), 100)];

        int length = DatagramCodec.WriteInvalidation(buffer, 1, 2, changes, out int taken);

        Assert.InRange(length, DatagramCodec.MaxBytes - (2 + 10 + 16) + 1, DatagramCodec.MaxBytes);
        Assert.Equal((DatagramCodec.MaxBytes - Header - 1) / (2 + 10 + 16), taken);
    }

    [Fact]
    public void The_longest_key_fits()
    {
        byte[] buffer = Buffer();
        string key = string.Concat(Enumerable.Repeat("\U0010FFFF", DatagramCodec.MaxKeyBytes / 4));

        int length = DatagramCodec.WriteWhoHas(buffer, 1, 2, key, isForLocalOnly: true);
        Assert.Equal(key, Read(buffer, length).Key);

        length = DatagramCodec.WriteInvalidation(
            buffer,
            1,
            2,
            [new ChangedKey(key, new LogPosition(1, 1))],
            out int taken
        );
        Assert.Equal(1, taken);
        Assert.Equal(key, Assert.Single(Read(buffer, length).Changes).Key);
    }

    [Fact]
    public void A_query_of_another_length_is_rejected()
    {
        byte[] buffer = Buffer();
        int length = DatagramCodec.WriteWhoHas(buffer, 1, 2, "a", false);
        Assert.Equal(
            [length],
            Enumerable.Range(0, 2 * length).Where(bytes => DatagramCodec.TryRead(buffer.AsSpan(0, bytes), out _))
        );
    }

    [Theory]
    [InlineData("")]
    [InlineData("00")] // NUL
    [InlineData("C080")] // NUL in two bytes
    [InlineData("EDA080")] // a lone surrogate
    [InlineData("FF")]
    [InlineData("F4908080")] // above U+10FFFF
    [InlineData("C3")] // cut short
    public void Invalid_keys_are_rejected(string hex)
    {
        byte[] key = Convert.FromHexString(hex);
        byte[] buffer = Buffer();
        int length = DatagramCodec.WriteWhoHas(buffer, 1, 2, new string('x', 100), false);
        byte[] query = [.. buffer[..(Header + 1)], 0, (byte)key.Length, .. key];
        byte[] whole = buffer[..length];

        Assert.True(DatagramCodec.TryRead(whole, out _));
        Assert.False(DatagramCodec.TryRead(query, out _));
    }

    [Fact]
    public void A_key_of_more_bytes_than_allowed_is_neither_written_nor_read()
    {
        byte[] buffer = Buffer();
        Assert.Throws<ArgumentOutOfRangeException>(() =>
            DatagramCodec.WriteWhoHas(buffer, 1, 2, new string('x', DatagramCodec.MaxKeyBytes + 1), false)
        );

        DatagramCodec.WriteWhoHas(buffer, 1, 2, new string('x', DatagramCodec.MaxKeyBytes), false);
        (buffer[Header + 1], buffer[Header + 2]) = (4, 1);
        buffer[Header + 3 + DatagramCodec.MaxKeyBytes] = (byte)'x';
        Assert.False(DatagramCodec.TryRead(buffer.AsSpan(0, Header + 3 + DatagramCodec.MaxKeyBytes + 1), out _));
    }

    [Fact]
    public void Another_format_an_unknown_type_and_negative_numbers_are_rejected()
    {
        byte[] buffer = Buffer();
        byte[] have = buffer[..DatagramCodec.WriteResponse(buffer, 1, 2, DatagramType.Have)];
        Assert.True(DatagramCodec.TryRead(have, out _));
        have[4] = 2;
        Assert.False(DatagramCodec.TryRead(have, out _));
        (have[4], have[5]) = (1, 7);
        Assert.False(DatagramCodec.TryRead(have, out _));
        byte[] negative = buffer[
            ..DatagramCodec.WriteInvalidation(buffer, 1, 2, [new ChangedKey("a", new LogPosition(-1, 1))], out _)
        ];
        Assert.False(DatagramCodec.TryRead(negative, out _));
    }

    [Fact]
    public void Names_have_the_same_sender_everywhere()
    {
        // The first 8 bytes of SHA-256("node-1"), so that versions of this program understand each other.
        Assert.Equal(0x35971BE6E9BB024AUL, DatagramCodec.SenderOf("node-1"));
        Assert.NotEqual(DatagramCodec.SenderOf("node-1"), DatagramCodec.SenderOf("node-2"));
    }

    [Fact]
    public void The_form_on_the_wire_stays_as_it_is()
    {
        byte[] buffer = Buffer();
        int length = DatagramCodec.WriteWhoHas(buffer, 0x0102030405060708, 0x1112131415161718, "ab", true);
        Assert.Equal(
            "4453544F" + "01" + "01" + "0102030405060708" + "1112131415161718" + "01" + "0002" + "6162",
            Convert.ToHexString(buffer.AsSpan(0, length))
        );
        length = DatagramCodec.WriteInvalidation(buffer, 1, 0, [new ChangedKey("a", new LogPosition(2, 3))], out _);
        Assert.Equal(
            "4453544F"
                + "01"
                + "05"
                + "0000000000000001"
                + "0000000000000000"
                + "01"
                + "0001"
                + "61"
                + "0000000000000002"
                + "0000000000000003",
            Convert.ToHexString(buffer.AsSpan(0, length))
        );
    }

    private static byte[] Buffer() => new byte[DatagramCodec.MaxBytes];

    private static Datagram Read(byte[] buffer, int length)
    {
        Assert.True(DatagramCodec.TryRead(buffer.AsSpan(0, length), out Datagram datagram));
        return datagram;
    }

    /// <summary>Writes the properties of the datagram's type.</summary>
    internal static byte[] Write(Datagram datagram)
    {
        byte[] buffer = Buffer();
        (ulong sender, ulong request) = (datagram.Sender, datagram.RequestId);
        int length = datagram.Type switch
        {
            DatagramType.WhoHas => DatagramCodec.WriteWhoHas(
                buffer,
                sender,
                request,
                datagram.Key!,
                datagram.IsForLocalOnly,
                datagram.AsksEveryNode
            ),
            DatagramType.Invalidation => DatagramCodec.WriteInvalidation(
                buffer,
                sender,
                request,
                [.. datagram.Changes],
                out _
            ),
            _ => DatagramCodec.WriteResponse(buffer, sender, request, datagram.Type),
        };
        return buffer[..length];
    }
}
