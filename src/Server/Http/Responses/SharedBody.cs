namespace Diststore.Server.Http.Responses;

/// <summary>
/// Keeps the body of the last value. Many open pages request a shared value at the same time, and get it written once.
/// Thread-safe.
/// </summary>
/// <param name="write">Writes the body of a value.</param>
internal sealed class SharedBody<T>(Func<T, byte[]> write)
    where T : class
{
    private volatile Tuple<T, byte[]>? _last;

    /// <summary>Returns the body of a value.</summary>
    public byte[] Get(T value)
    {
        if (_last is not { } last || !ReferenceEquals(last.Item1, value))
        {
            _last = last = Tuple.Create(value, write(value));
        }

        return last.Item2;
    }
}
