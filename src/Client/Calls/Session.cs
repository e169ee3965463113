namespace Diststore.Client;

/// <summary>
/// The highest sequence among the writes of a session. The session's reads send it as their minimum, so that they show
/// those writes. Thread-safe.
/// </summary>
internal sealed class Session(long sequence)
{
    private long _sequence = sequence;

    public long Sequence => Interlocked.Read(ref _sequence);

    /// <summary>
    /// Raises the sequence to that of an acknowledged write. Null, for a call that wrote nothing, is ignored.
    /// </summary>
    public void RecordWrite(long? sequence)
    {
        long seen = Sequence;
        while (sequence > seen)
        {
            long before = Interlocked.CompareExchange(ref _sequence, sequence.Value, seen);
            if (before == seen)
            {
                return;
            }

            seen = before;
        }
    }
}
