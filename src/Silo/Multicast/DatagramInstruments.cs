using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Silo.Multicast;

/// <summary>Counts dropped datagrams and socket errors, tagged with the node's name.</summary>
internal sealed class DatagramInstruments
{
    private readonly Counter<long> _dropped;
    private readonly Counter<long> _failed;
    private readonly KeyValuePair<string, object?> _nodeTag;

    public DatagramInstruments(IMeterFactory meters, string node)
    {
        _nodeTag = NodeMeters.TagOf(node);
        Meter meter = meters.CreateFor(node, "Diststore.Datagrams"); // owned by the factory
        _dropped = meter.CreateCounter<long>(
            "diststore.datagrams.dropped",
            "{datagram}",
            "Datagrams from unknown senders, or too long."
        );
        _failed = meter.CreateCounter<long>("diststore.datagrams.failed", "{error}", "Errors of the UDP sockets.");

        // Otherwise a rate would miss the first increase.
        _dropped.Add(0, _nodeTag, ReasonOf(unknownSender: true));
        _dropped.Add(0, _nodeTag, ReasonOf(unknownSender: false));
        _failed.Add(0, _nodeTag);
    }

    /// <summary>Counts a received datagram that was dropped, either for its unknown sender or for its length.</summary>
    public void Dropped(bool unknownSender) => _dropped.Add(1, _nodeTag, ReasonOf(unknownSender));

    public void Failed() => _failed.Add(1, _nodeTag);

    private static KeyValuePair<string, object?> ReasonOf(bool unknownSender) =>
        new("reason", unknownSender ? "unknown-sender" : "too-long");
}
