namespace Diststore.RedisApi.Cluster;

/// <summary>The pending acks of a <see cref="ClientGroup"/>, by their elements. Thread-safe.</summary>
internal sealed class GroupPops
{
    private readonly Dictionary<(string Key, int? Hash), List<PendingAck>> _acks = []; // guarded by itself

    /// <summary>The number of pops so far.</summary>
    public long Total { get; private set; }

    public void Add(PendingAck ack)
    {
        lock (_acks)
        {
            Total++;
            ack.Number = Total;
            _acks.TryAdd(ack.Taken, []);
            _acks[ack.Taken].Add(ack);
        }
    }

    public void Remove(PendingAck ack)
    {
        lock (_acks)
        {
            List<PendingAck> equal = _acks[ack.Taken];
            equal.Remove(ack);
            if (equal is [])
            {
                _acks.Remove(ack.Taken);
            }
        }
    }

    /// <summary>Settles the oldest pop of an element, among the first <paramref name="total"/> of the group.</summary>
    public void SettleOne(string key, byte[] element, long total)
    {
        int hash = PendingAck.HashOf(element);
        lock (_acks)
        {
            _ = _acks
                .GetValueOrDefault((key, hash))
                ?.Exists(ack => ack.Number <= total && ack.Trigger.TrySetResult(AckTrigger.Settled));
        }
    }
}
