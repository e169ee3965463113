using System.Net;

namespace Diststore.Server.Limits;

/// <summary>
/// Limits how often a caller logs refused requests or connections: once per period for each client address. Counts the
/// refusals that are not logged, which are called <i>suppressed</i>. Thread-safe.
/// </summary>
public sealed class LogThrottle(TimeProvider time, TimeSpan period)
{
    /// <summary>
    /// The maximum number of addresses in a period. All further addresses are counted together, as if they were one
    /// address.
    /// </summary>
    internal const int MaxAddresses = 1024;

    // Stands for all addresses beyond the maximum.
    private static readonly IPAddress OverflowAddress = IPAddress.None;

    private readonly Lock _lock = new();
    private readonly Dictionary<IPAddress, AddressState> _addresses = []; // guarded by _lock

    /// <summary>
    /// Records a refusal, and returns true if the caller should log it. <paramref name="suppressed"/> is the number of
    /// refusals that were suppressed after the last logged one, not counting this refusal.
    /// </summary>
    public bool ShouldLog(IPAddress address, out int suppressed)
    {
        lock (_lock)
        {
            if (_addresses.Count >= MaxAddresses && !_addresses.ContainsKey(address))
            {
                RemoveAddressesPastPeriod();
                if (_addresses.Count >= MaxAddresses)
                {
                    address = OverflowAddress;
                }
            }

            bool isKnown = _addresses.TryGetValue(address, out AddressState state);
            suppressed = state.Suppressed;
            if (isKnown && time.GetElapsedTime(state.LoggedAt) < period)
            {
                _addresses[address] = state with { Suppressed = state.Suppressed + 1 };
                return false;
            }

            _addresses[address] = new AddressState(time.GetTimestamp(), Suppressed: 0);
            return true;
        }
    }

    /// <summary>Returns the number of suppressed refusals of an address, and resets that number to zero.</summary>
    internal int TakeSuppressed(IPAddress address)
    {
        lock (_lock)
        {
            // If the address has no state of its own, its refusals were counted under the overflow address.
            if (!_addresses.ContainsKey(address))
            {
                address = OverflowAddress;
            }

            if (!_addresses.TryGetValue(address, out AddressState state))
            {
                return 0;
            }

            _addresses[address] = state with { Suppressed = 0 };
            return state.Suppressed;
        }
    }

    private void RemoveAddressesPastPeriod()
    {
        foreach ((IPAddress address, AddressState state) in _addresses)
        {
            if (time.GetElapsedTime(state.LoggedAt) >= period)
            {
                _addresses.Remove(address);
            }
        }
    }

    private readonly record struct AddressState(long LoggedAt, int Suppressed);
}
