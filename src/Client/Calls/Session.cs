namespace Diststore.Client;

/// <summary>
/// Keeps the highest log sequence among the writes of a session. Each read of the session sends this sequence in the
/// header <c>Diststore-Min-Sequence</c>, so that the read shows those writes. Thread-safe.
/// </summary>
internal sealed class Session(long sequence)
{
    private long _sequence = sequence;

    public long Sequence => Interlocked.Read(ref _sequence);

    /// <summary>
    /// Raises <see cref="Sequence"/> to the sequence of an acknowledged write. Null, for a call that wrote nothing, is
    /// ignored.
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
