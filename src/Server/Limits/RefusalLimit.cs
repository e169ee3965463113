using System.Net;

namespace Diststore.Server.Limits;

/// <summary>Admits one refusal a period for each address to a log, and counts the others. Thread-safe.</summary>
internal sealed class RefusalLimit(TimeProvider time, TimeSpan period)
{
    /// <summary>The maximum number of addresses in a period. Further ones are treated as one address.</summary>
    public const int MaxAddresses = 1024;

    private readonly Lock _lock = new();
    private readonly Dictionary<IPAddress, (long AdmittedAt, int Suppressed)> _addresses = []; // guarded by _lock

    /// <summary>
    /// Returns whether to log a refusal. <paramref name="suppressed"/> counts the earlier ones since the last logged
    /// one.
    /// </summary>
    public bool TryAdmit(IPAddress address, out int suppressed)
    {
        lock (_lock)
        {
            if (_addresses.Count >= MaxAddresses && !_addresses.ContainsKey(address))
            {
                RemoveOld();
                address = _addresses.Count < MaxAddresses ? address : IPAddress.None;
            }

            bool isKnown = _addresses.TryGetValue(address, out (long AdmittedAt, int Suppressed) last);
            suppressed = last.Suppressed;
            bool isAdmitted = !isKnown || time.GetElapsedTime(last.AdmittedAt) >= period;
            _addresses[address] = isAdmitted
                ? (time.GetTimestamp(), 0)
                : last with
                {
                    Suppressed = last.Suppressed + 1,
                };
            return isAdmitted;
        }
    }

    /// <summary>Returns the number of refusals since the last logged one, and counts from zero again.</summary>
    public int TakeSuppressed(IPAddress address)
    {
        lock (_lock)
        {
            address = _addresses.ContainsKey(address) ? address : IPAddress.None;
            if (!_addresses.TryGetValue(address, out (long AdmittedAt, int Suppressed) last))
            {
                return 0;
            }

            _addresses[address] = last with { Suppressed = 0 };
            return last.Suppressed;
        }
    }

    private void RemoveOld()
    {
        foreach ((IPAddress address, (long admittedAt, _)) in _addresses)
        {
            if (time.GetElapsedTime(admittedAt) >= period)
            {
                _addresses.Remove(address);
            }
        }
    }
}
