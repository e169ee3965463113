namespace Diststore.Client;

/// <summary>
/// Selects the address for a call. All calls use the same address until an attempt at that address fails. Thread-safe.
/// </summary>
internal sealed class EndpointSelector
{
    /// <summary>
    /// With <see cref="AddressOrder.AsListed"/>, the first address is preferred. After that address has failed, this is
    /// the interval at which a single call tries the address again.
    /// </summary>
    public static readonly TimeSpan ReturnDelay = TimeSpan.FromSeconds(10);

    private readonly Uri[] _addresses;
    private readonly bool _prefersFirstAddress;
    private readonly TimeProvider _time;

    private int _currentIndex;

    // The timestamp at which the first address last failed, or at which a call last began to try that address again.
    private long _returnDelayStartedAt;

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
        long delayStartedAt = Volatile.Read(ref _returnDelayStartedAt);
        bool shouldRetryFirst =
            _prefersFirstAddress && current != 0 && _time.GetElapsedTime(delayStartedAt) >= ReturnDelay;
        if (!shouldRetryFirst)
        {
            return current;
        }

        // Only the call that updates the timestamp tries the first address. Other calls stay with the current address.
        long previous = Interlocked.CompareExchange(ref _returnDelayStartedAt, _time.GetTimestamp(), delayStartedAt);
        return previous == delayStartedAt ? 0 : current;
    }

    /// <summary>
    /// Reports that an address responded. If that is the preferred first address, all calls use it again.
    /// </summary>
    public void ReportSuccess(int index)
    {
        if (_prefersFirstAddress && index == 0 && CurrentIndex != 0)
        {
            Volatile.Write(ref _currentIndex, 0);
        }
    }

    /// <summary>Reports that an address failed, and returns the index of the address to try now.</summary>
    public int ReportFailureAndSelectNext(int failedIndex)
    {
        if (failedIndex == 0)
        {
            Volatile.Write(ref _returnDelayStartedAt, _time.GetTimestamp());
        }

        int next = (failedIndex + 1) % _addresses.Length;

        // If another call has already changed the current address, this call uses that new address.
        int current = Interlocked.CompareExchange(ref _currentIndex, next, failedIndex);
        return current == failedIndex ? next : current;
    }

    /// <summary>
    /// Appends a target (a path and query) to the address with this index. The target is not normalized.
    /// </summary>
    public Uri Resolve(int index, string target) =>
        new(_addresses[index].GetLeftPart(UriPartial.Path).TrimEnd('/') + target, RawTarget);

    // Without this option, Uri would remove the path segments "." and "..", even if they are percent-encoded, and would
    // decode unreserved characters.
    private static readonly UriCreationOptions RawTarget = new()
    {
        DangerousDisablePathAndQueryCanonicalization = true,
    };
}
