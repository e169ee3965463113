using System.Buffers.Text;
using Diststore.Redis.Commands;

namespace Diststore.RedisApi.Cluster;

/// <summary>The event at which a <see cref="PendingAck"/> is decided: the pop is acknowledged or requeued.</summary>
internal enum AckTrigger
{
    Time,
    NextPop,
    Settled,
    ClosedByClient,
    ClosedByServer,
    NotArrived,
}

/// <summary>A blocking pop from its reply until <c>PopDeliveryTracker</c> has decided it.</summary>
internal sealed class PendingAck
{
    /// <param name="database">The database of the pop.</param>
    /// <param name="reply">Its reply, whose first string is the key.</param>
    public PendingAck(int database, ReadOnlySpan<byte> reply)
    {
        string key = Databases.ToStored(database, ReadString(ref reply))!;
        ReadOnlySpan<byte> element = ReadString(ref reply);
        Taken = (key, reply.Length == "\r\n".Length ? HashOf(element) : null);
    }

    /// <summary>The stored key, and the hash of the element if the pop has taken exactly one from a list.</summary>
    public (string Key, int? Hash) Taken { get; }

    /// <summary>Its place among the pops of its client group.</summary>
    public long Number { get; set; }

    /// <summary>How often bytes had arrived from the client when the reply was sent.</summary>
    public long InputsBefore { get; set; }

    public TaskCompletionSource<AckTrigger> Trigger { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public TaskCompletionSource<bool> IsDelivered { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public static int HashOf(ReadOnlySpan<byte> element)
    {
        var hash = new HashCode();
        hash.AddBytes(element);
        return hash.ToHashCode();
    }

    // Skips the headers of arrays, and reads a bulk string up to its line break.
    private static ReadOnlySpan<byte> ReadString(ref ReadOnlySpan<byte> reply)
    {
        reply = reply[(reply.IndexOf((byte)'$') + 1)..];
        _ = Utf8Parser.TryParse(reply, out int length, out int digits);
        ReadOnlySpan<byte> text = reply.Slice(digits + 2, length);
        reply = reply[(digits + 2 + length)..];
        return text;
    }
}
