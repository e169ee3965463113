namespace Diststore.Client;

/// <summary>Selects the address for a call. All calls use the same address until it fails. Thread-safe.</summary>
internal sealed class EndpointSelector
{
    /// <summary>
    /// The time after which a preferred first address that failed is tried again, with a single call.
    /// </summary>
    public static readonly TimeSpan ReturnDelay = TimeSpan.FromSeconds(10);

    private readonly Uri[] _addresses;
    private readonly bool _prefersFirst;
    private readonly TimeProvider _time;

    private int _current;
    private long _firstFailedAt; // timestamp of the last failure or retry of the first address

    public EndpointSelector(DiststoreClientOptions options)
    {
        _addresses = [.. options.Addresses];
        _time = options.TimeProvider;
        _prefersFirst = options.AddressOrder == AddressOrder.AsListed;
        _current = _prefersFirst ? 0 : (int)(options.RandomSource() * _addresses.Length) % _addresses.Length;
    }

    public int Count => _addresses.Length;

    /// <summary>The index of the address that works, as far as known.</summary>
    public int Current => Volatile.Read(ref _current);

    public Uri this[int index] => _addresses[index];

    /// <summary>Returns the index of the address that a new call tries first.</summary>
    public int Next()
    {
        int current = Current;
        long failedAt = Volatile.Read(ref _firstFailedAt);
        bool shouldRetryFirst = _prefersFirst && current != 0 && _time.GetElapsedTime(failedAt) >= ReturnDelay;
        if (!shouldRetryFirst)
        {
            return current;
        }

        // Only the call that updates the timestamp tries the first address. The others continue with the current one.
        long previous = Interlocked.CompareExchange(ref _firstFailedAt, _time.GetTimestamp(), failedAt);
        return previous == failedAt ? 0 : current;
    }

    /// <summary>Reports that an address responded.</summary>
    public void Succeeded(int index)
    {
        if (_prefersFirst && index == 0 && Current != 0)
        {
            Volatile.Write(ref _current, 0);
        }
    }

    /// <summary>Reports that an address failed, and returns the index of the one to try now.</summary>
    public int MoveOn(int failed)
    {
        if (failed == 0)
        {
            Volatile.Write(ref _firstFailedAt, _time.GetTimestamp());
        }

        int next = (failed + 1) % _addresses.Length;

        // If another call has already moved on, this call uses the address that the other one chose.
        int current = Interlocked.CompareExchange(ref _current, next, failed);
        return current == failed ? next : current;
    }

    /// <summary>Returns the URI of a target at an address, without normalization.</summary>
    public Uri Resolve(int index, string target) =>
        new(_addresses[index].GetLeftPart(UriPartial.Path).TrimEnd('/') + target, RawTarget);

    // Otherwise Uri would remove dot segments, also encoded ones, and decode unreserved characters.
    private static readonly UriCreationOptions RawTarget = new()
    {
        DangerousDisablePathAndQueryCanonicalization = true,
    };
}
