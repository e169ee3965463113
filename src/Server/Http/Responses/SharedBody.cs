namespace Diststore.Server.Http.Responses;

/// <summary>
/// Caches the serialized form of the latest value. Many open dashboards request the same value at the same time, so it
/// is serialized only once. Thread-safe.
/// </summary>
/// <param name="serialize">Serializes a value.</param>
internal sealed class SharedBody<T>(Func<T, byte[]> serialize)
    where T : class
{
    private volatile CachedBody? _last;

    /// <summary>Returns the body of a value.</summary>
    public byte[] Get(T value)
    {
        CachedBody? last = _last;
        if (last is not null && ReferenceEquals(last.Value, value))
        {
            return last.Body;
        }

        byte[] body = serialize(value);
        _last = new CachedBody(value, body);
        return body;
    }

    private sealed record CachedBody(T Value, byte[] Body);
}
