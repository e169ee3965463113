namespace Diststore.Core.Model.Commands;

/// <summary>
/// The arrays of a <see cref="KeySpace"/> that only one changed entry refers to. They may be changed in place, so that
/// many small changes of a long string copy it only once. All other arrays never change. Not thread-safe.
/// </summary>
internal sealed class PrivateValues
{
    /// <summary>
    /// The most bytes that are changed in place at once. Their former content is kept for a rollback.
    /// </summary>
    public const int MaxChangeBytes = 256;

    /// <summary>The approximate memory of a change, without its bytes.</summary>
    public const int ChangeOverheadBytes = 64;

    private readonly HashSet<byte[]> _values = []; // compared by reference
    private readonly List<(byte[] Value, int Offset, byte[] Former)> _changes = [];

    /// <summary>The number of changes that can be reverted.</summary>
    public int ChangeCount => _changes.Count;

    public void Add(byte[] value) => _values.Add(value);

    /// <summary>Notes that an array must no longer change, because others may refer to it.</summary>
    public void Share(byte[] value) => _values.Remove(value);

    /// <summary>Notes that the batch has taken all arrays.</summary>
    public void ShareAll() => _values.Clear();

    /// <summary>
    /// Changes a private array. Returns false if it is shared, or too short, or the change is too long.
    /// </summary>
    public bool TryOverwrite(byte[] value, int offset, ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length > MaxChangeBytes || offset + bytes.Length > value.Length || !_values.Contains(value))
        {
            return false;
        }

        Span<byte> target = value.AsSpan(offset, bytes.Length);
        _changes.Add((value, offset, target.ToArray()));
        bytes.CopyTo(target);
        return true;
    }

    /// <summary>Reverts the changes since <see cref="ChangeCount"/> had this value.</summary>
    public void RollBack(int changeCount)
    {
        for (int i = _changes.Count - 1; i >= changeCount; i--)
        {
            _changes[i].Former.CopyTo(_changes[i].Value, _changes[i].Offset);
            _changes.RemoveAt(i);
        }
    }

    /// <summary>Makes the changes so far final.</summary>
    public void Commit() => _changes.Clear();
}
