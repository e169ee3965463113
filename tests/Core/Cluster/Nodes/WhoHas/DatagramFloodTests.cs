using Diststore.Cluster.Nodes;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes.WhoHas;

/// <summary>A node limits the datagrams that it handles at a time.</summary>
public sealed class DatagramFloodTests
{
    private const string Asker = "b";
    private const int Flood = 20_000;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Excess_queries_are_dropped()
    {
        var store = new FailingStore();
        var transport = new OneNode();
        var node = new NodeBuilder(store, transport).Build();
        node.Start();
        Assert.Equal(WriteOutcome.Created, (await node.WriteAsync(new Write("key", [1]))).Outcome);

        int headers = store.Reads.Headers;
        store.HeaderGate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        for (int i = 0; i < Flood; i++)
        {
            Ask(node, (ulong)i);
        }

        Assert.InRange(store.Reads.Headers - headers, 1, Flood / 4);
        store.HeaderGate.SetResult();
        store.HeaderGate = null;
        await Eventually.TrueAsync(
            () =>
            {
                Ask(node, Flood);
                return transport.Sent.Any(static sent =>
                    DatagramCodec.TryRead(sent.Datagram, out Datagram answer) && answer.RequestId == Flood
                );
            },
            static () => "it takes no more queries"
        );

        await node.StopAsync().WaitAsync(Deadline);
    }

    private static void Ask(Node node, ulong id)
    {
        Span<byte> datagram = stackalloc byte[DatagramCodec.MaxBytes];
        int length = DatagramCodec.WriteWhoHas(
            datagram,
            DatagramCodec.SenderOf(Asker),
            id,
            "key",
            isForLocalOnly: false
        );
        node.ReceiveDatagram(Asker, datagram[..length]);
    }
}
