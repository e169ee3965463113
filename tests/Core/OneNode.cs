using System.Collections.Concurrent;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests;

/// <summary>A cluster of one node, which records the datagrams that it sends.</summary>
internal sealed class OneNode() : SingleNodeTransport(Name, AwakeTime.Clock, new Random(2))
{
    public const string Name = NodeBuilder.DefaultName;

    /// <summary>Datagrams that were sent to single nodes.</summary>
    public ConcurrentQueue<(string Node, byte[] Datagram)> Sent { get; } = new();

    public override void Send(string node, ReadOnlySpan<byte> datagram) => Sent.Enqueue((node, datagram.ToArray()));
}
