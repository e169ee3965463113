namespace Diststore.Client;

/// <summary>Selects the address for a call. All calls use the same address until it fails. Thread-safe.</summary>
internal sealed class EndpointSelector
{
    /// <summary>
    /// With <see cref="AddressOrder.AsListed"/>, the first address is preferred. After it has failed, one call tries it
    /// again each time that this delay has passed.
    /// </summary>
    public static readonly TimeSpan ReturnDelay = TimeSpan.FromSeconds(10);

    private readonly Uri[] _addresses;
    private readonly bool _prefersFirstAddress;
    private readonly TimeProvider _time;

    private int _currentIndex;
    private long _firstAddressFailedAt; // timestamp of its last failure, or of the last call that retried it

    public EndpointSelector(DiststoreClientOptions options)
    {
        _addresses = [.. options.Addresses];
        _time = options.TimeProvider;
        _prefersFirstAddress = options.AddressOrder == AddressOrder.AsListed;
        _currentIndex = _prefersFirstAddress
            ? 0
            : (int)(options.RandomSource() * _addresses.Length) % _addresses.Length;
    }

    public int Count => _addresses.Length;

    /// <summary>The index of the address that works, as far as known.</summary>
    public int CurrentIndex => Volatile.Read(ref _currentIndex);

    public Uri this[int index] => _addresses[index];

    /// <summary>Returns the index of the address that a new call tries first.</summary>
    public int SelectForNewCall()
    {
        int current = CurrentIndex;
        long failedAt = Volatile.Read(ref _firstAddressFailedAt);
        bool shouldRetryFirst = _prefersFirstAddress && current != 0 && _time.GetElapsedTime(failedAt) >= ReturnDelay;
        if (!shouldRetryFirst)
        {
            return current;
        }

        // Only the call that updates the timestamp tries the first address. The others continue with the current one.
        long previous = Interlocked.CompareExchange(ref _firstAddressFailedAt, _time.GetTimestamp(), failedAt);
        return previous == failedAt ? 0 : current;
    }

    /// <summary>Reports that an address responded. If it is the preferred first one, all calls return to it.</summary>
    public void ReportSuccess(int index)
    {
        if (_prefersFirstAddress && index == 0 && CurrentIndex != 0)
        {
            Volatile.Write(ref _currentIndex, 0);
        }
    }

    /// <summary>Reports that an address failed, and returns the index of the one to try now.</summary>
    public int ReportFailureAndSelectNext(int failedIndex)
    {
        if (failedIndex == 0)
        {
            Volatile.Write(ref _firstAddressFailedAt, _time.GetTimestamp());
        }

        int next = (failedIndex + 1) % _addresses.Length;

        // If another call has already moved on, this call uses the address that the other one chose.
        int current = Interlocked.CompareExchange(ref _currentIndex, next, failedIndex);
        return current == failedIndex ? next : current;
    }

    /// <summary>Appends a target (a path and query) to the address with this index, without normalizing it.</summary>
    public Uri Resolve(int index, string target) =>
        new(_addresses[index].GetLeftPart(UriPartial.Path).TrimEnd('/') + target, RawTarget);

    // Otherwise Uri would remove dot segments, also encoded ones, and decode unreserved characters.
    private static readonly UriCreationOptions RawTarget = new()
    {
        DangerousDisablePathAndQueryCanonicalization = true,
    };
}
