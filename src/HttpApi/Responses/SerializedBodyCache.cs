namespace Diststore.HttpApi.Responses;

/// <summary>
/// Caches the response body of the most recently serialized value, such as the cluster's status. Many open dashboards
/// request the same value at the same time, and this cache serializes that value only once. Thread-safe.
/// </summary>
/// <param name="serialize">Serializes a value.</param>
internal sealed class SerializedBodyCache<T>(Func<T, byte[]> serialize)
    where T : class
{
    private volatile CachedBody? _last;

    /// <summary>
    /// Returns the serialized value. Reuses the previous body if <paramref name="value"/> is the same instance as in
    /// the previous call.
    /// </summary>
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
