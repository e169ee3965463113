using System.Text;
using CsCheck;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes.WhoHas;

/// <summary>
/// What comes in by datagram may be anything. <c>DISTSTORE_INPUTS</c> tries more than the suite does; a failure names
/// the seed that <c>CsCheck_Seed</c> repeats.
/// </summary>
[Trait("Category", "long")]
public sealed class DatagramNoiseTests
{
    private const int UsualInputs = 20_000;
    private const int Longest = 1300; // more than may come
    private const string Asker = "b";

    private static readonly byte[] ClusterKey = Encoding.UTF8.GetBytes("secret");
    private static readonly DatagramCipher Cipher = new(ClusterKey);

    private static Gen<byte[]> Noise { get; } =
        Gen.OneOf(
            Gen.Byte.Array[0, Longest],
            Gen.Select(
                Gen.Byte[0, 2],
                Gen.Byte[0, 7],
                Gen.OneOf(Gen.Byte.Array[0, 60], Gen.Byte[0, 3].Array[0, 60]),
                static (format, type, body) => (byte[])[.. "DSTO"u8, format, type, .. new byte[16], .. body]
            )
        );

    // As they are written without a cluster key.
    private static Gen<byte[]> Valid { get; } =
        Gen.Select(
            Gen.Int[1, 6],
            Gen.OneOf(Gen.ULong, Gen.Const(DatagramCodec.SenderOf(Asker))),
            Gen.ULong,
            Gen.Select(DatagramCodecTests.ValidKeys, DatagramCodecTests.Points, static (key, position) =>
                new ChangedKey(key, position)
            ).Array[1, 5],
            Gen.Select(Gen.Bool, Gen.Bool),
            static (type, sender, request, changes, asked) =>
                DatagramCodecTests.Write(
                    new Datagram((DatagramType)type, sender, request)
                    {
                        Key = changes[0].Key,
                        IsForLocalOnly = asked.Item1,
                        AsksEveryNode = asked.Item2,
                        Changes = [.. changes],
                    }
                )
        );

    private static Gen<byte[]> Damaged { get; } =
        Gen.Select(Valid, Edit.Some, static (bytes, edits) => Edit.All(bytes, edits));

    private static Gen<byte[]> Anything { get; } = Gen.Frequency((1, Noise), (1, Valid), (2, Damaged));

    [Fact]
    public void Random_bytes_are_rejected_or_read_as_exactly_what_would_be_written()
    {
        Sample(Anything, static bytes =>
        {
            if (DatagramCodec.TryRead(bytes, out Datagram read))
            {
                Assert.Equal(bytes, DatagramCodecTests.Write(read));
            }
        });
    }

    [Fact]
    public void Nothing_is_read_without_the_right_hmac()
    {
        Sample(Gen.Select(Anything, Edit.Some, Gen.Byte.Array[16, 100]), static (bytes, edits, otherKey) =>
        {
            Assert.Empty(Open(bytes));
            byte[] right = Seal(bytes);
            Assert.True(new DatagramCipher(otherKey).Open(right, new byte[DatagramCipher.MaxBytes]).IsEmpty);
            byte[] damaged = Edit.All(right, edits);
            Assert.True(damaged.AsSpan().SequenceEqual(right) || Open(damaged).Length == 0);
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task No_response_of_a_node_is_larger_than_its_query_and_only_queries_get_one(bool hasKey)
    {
        var transport = new OneNode();
        await using var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        var settings = new NodeSettings { Name = OneNode.Name, ClusterKeys = hasKey ? [ClusterKey] : [] };
        var node = new NodeBuilder(store, transport) { Settings = settings }.Build();
        node.Failed += static reason => throw new InvalidOperationException("the node has failed", reason);
        node.Start();
        Assert.Equal(WriteOutcome.Created, (await node.WriteAsync(new Write("held", [1]))).Outcome);
        await node.Calls.Entries.PutLocalAsync("local", [1], null);

        // Counts all responses, so that a run without any fails.
        var answered = new Dictionary<DatagramType, int>();
        Gen<byte[]> query = Gen.Select(
            Gen.OneOf(Gen.OneOf("held", "local", "nobody's"), DatagramCodecTests.ValidKeys),
            Gen.ULong,
            Gen.Bool,
            static (key, request, local) =>
                DatagramCodecTests.Write(
                    new Datagram(DatagramType.WhoHas, DatagramCodec.SenderOf(Asker), request)
                    {
                        Key = key,
                        IsForLocalOnly = local,
                    }
                )
        );
        Gen<byte[]> nearly = Gen.Select(query, Edit.Some, static (bytes, edits) => Edit.All(bytes, edits));
        Sample(
            Gen.Frequency((2, query), (2, nearly), (1, Anything)),
            bytes =>
            {
                byte[] datagram = hasKey ? Seal(bytes) : bytes;
                node.ReceiveDatagram(Asker, datagram);

                // The store is in memory, so the response was already sent.
                bool isQuery =
                    DatagramCodec.TryRead(bytes, out Datagram read)
                    && read is { Type: DatagramType.WhoHas }
                    && read.Sender == DatagramCodec.SenderOf(Asker);
                Assert.True(isQuery || transport.Sent.IsEmpty);
                while (transport.Sent.TryDequeue(out (string To, byte[] Datagram) answer))
                {
                    Assert.Equal(Asker, answer.To);
                    Assert.InRange(answer.Datagram.Length, 1, datagram.Length);
                    byte[] plain = hasKey ? Open(answer.Datagram) : answer.Datagram;
                    Assert.True(DatagramCodec.TryRead(plain, out Datagram said));
                    Assert.Equal(read.RequestId, said.RequestId);
                    answered[said.Type] = answered.GetValueOrDefault(said.Type) + 1;
                }
            },
            threads: 1
        );
        Assert.Equal(
            [DatagramType.Have, DatagramType.HaveLocal, DatagramType.None, DatagramType.LacksLocalKey],
            answered.Keys.Order()
        );
        Assert.Equal(ReadOutcome.Found, (await node.GetAsync("held")).Outcome);
        await node.StopAsync();
    }

    private static void Sample<T>(Gen<T> inputs, Action<T> property, int threads = -1) =>
        inputs.Sample(property, iter: LongRun.Inputs(UsualInputs), threads: threads, print: Hex);

    private static void Sample<T1, T2, T3>(Gen<(T1, T2, T3)> inputs, Action<T1, T2, T3> property) =>
        Sample(inputs, input => property(input.Item1, input.Item2, input.Item3));

    // Bytes that are too short or too long for a datagram stay as they are.
    private static byte[] Seal(byte[] bytes) =>
        bytes.Length is < DatagramCodec.HeaderBytes or > DatagramCodec.MaxBytes
            ? bytes
            : Cipher.Seal(bytes, new byte[DatagramCipher.MaxBytes]).ToArray();

    private static byte[] Open(byte[] bytes) => Cipher.Open(bytes, new byte[DatagramCipher.MaxBytes]).ToArray();

    private static string Hex<T>(T input) => input is byte[] bytes ? Convert.ToHexString(bytes) : Check.Print(input);
}
