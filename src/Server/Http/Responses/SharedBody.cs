namespace Diststore.Server.Http.Responses;

/// <summary>
/// Caches the response body for the latest object, such as the cluster's status. Many open dashboards get the same
/// object at the same time, so it is serialized only once. Thread-safe.
/// </summary>
/// <param name="serialize">Serializes a value.</param>
internal sealed class SharedBody<T>(Func<T, byte[]> serialize)
    where T : class
{
    private volatile CachedBody? _last;

    /// <summary>
    /// Returns the serialized object. Reuses the last body if this is the same instance as in the last call.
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
