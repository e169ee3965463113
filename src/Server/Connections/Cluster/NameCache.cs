using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Diststore.Core.Concurrency;

namespace Diststore.Server.Connections.Cluster;

/// <summary>
/// Keeps the last addresses of host names, so that a running cluster does not depend on the name server. Each use of a
/// name renews it in the background. So if a connection fails because a node has moved, the next attempt has the new
/// address. Thread-safe.
/// </summary>
/// <param name="lookUp">Asks the name server.</param>
/// <param name="time">The clock.</param>
public sealed class NameCache(Func<string, Task<IPAddress[]>> lookUp, TimeProvider time)
{
    /// <summary>A look-up that takes this long counts as a failure of the name server.</summary>
    public static readonly TimeSpan SlowLookUp = TimeSpan.FromSeconds(2);

    /// <summary>The minimum time between two look-ups of a name.</summary>
    internal static readonly TimeSpan RenewalPause = TimeSpan.FromMilliseconds(100);

    /// <summary>A name that was not used for this long causes no warning, because nothing would end it.</summary>
    internal static readonly TimeSpan WarningLifetime = TimeSpan.FromSeconds(30);

    // Only operators add names, so a process never reaches this limit in normal use.
    private const int MaxNames = 1000;

    private readonly ConcurrentDictionary<string, Name> _names = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>Creates a cache that asks the operating system.</summary>
    public NameCache()
        : this(LookUpOnOwnThreadAsync, TimeProvider.System) { }

    /// <summary>One warning for operators while the name server fails; otherwise empty.</summary>
    public IReadOnlyList<string> Warnings
    {
        get
        {
            var failing = _names.Where(static name => name.Value.IsServerFailing).Select(static name => name.Key);
            string names = string.Join(", ", failing.Order(StringComparer.Ordinal));
            if (names.Length == 0)
            {
                return [];
            }

            return [$"the name server (DNS) is slow or fails for {names}; repair it before a node restarts or moves"];
        }
    }

    /// <summary>
    /// Returns the last addresses of a host, IPv4 first; empty if it never had any. Only in that case, the call waits
    /// for the name server, so the caller needs a timeout.
    /// </summary>
    public async Task<IPAddress[]> ResolveAsync(string host)
    {
        if (IPAddress.TryParse(host, out IPAddress? literal))
        {
            return [literal];
        }

        if (_names.Count > MaxNames)
        {
            _names.Clear();
        }

        Name name = _names.GetOrAdd(host, key => new Name(() => lookUp(key), time));
        Task<IPAddress[]> renewal = name.RenewAsync();
        return name.Addresses.Length > 0 ? name.Addresses : await renewal;
    }

    /// <summary>Returns the reason why the last look-up of a host failed, or null.</summary>
    public string? ProblemOf(string host) => _names.GetValueOrDefault(host)?.Problem;

    // On Linux, Dns.GetHostAddressesAsync blocks a thread of the pool. A few slow look-ups would delay replication.
    private static Task<IPAddress[]> LookUpOnOwnThreadAsync(string host) =>
        Task.Factory.StartNew(
            () => Dns.GetHostAddresses(host),
            CancellationToken.None,
            TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
            TaskScheduler.Default
        );

    // Only one look-up of a name runs at a time, and only that look-up writes the volatile fields.
    private sealed class Name
    {
        private readonly TimeProvider _time;
        private readonly SharedResult<IPAddress[]> _renewal;
        private volatile IPAddress[] _addresses = [];
        private volatile string? _problem;
        private volatile bool _hasServerFailed;
        private long _usedAt;

        public Name(Func<Task<IPAddress[]>> lookUp, TimeProvider time)
        {
            _time = time;
            _renewal = new SharedResult<IPAddress[]>(() => StoreAsync(lookUp()), RenewalPause, time);
        }

        public IPAddress[] Addresses => _addresses;

        public string? Problem => _problem;

        public bool IsServerFailing =>
            _hasServerFailed && _time.GetElapsedTime(Volatile.Read(ref _usedAt)) < WarningLifetime;

        public Task<IPAddress[]> RenewAsync()
        {
            Volatile.Write(ref _usedAt, _time.GetTimestamp());
            return _renewal.GetAsync();
        }

        private async Task<IPAddress[]> StoreAsync(Task<IPAddress[]> lookUp)
        {
            await lookUp.WaitAsync(SlowLookUp, _time).IgnoreFailure();
            bool isSlow = !lookUp.IsCompleted;
            if (isSlow)
            {
                _problem = "the name server does not answer in time";
                _hasServerFailed = true;
            }

            try
            {
                // IPv4 first, because nodes listen on IPv4 addresses.
                IPAddress[] found = await lookUp;
                _addresses = [.. found.OrderBy(static address => address.AddressFamily != AddressFamily.InterNetwork)];
                _problem = found.Length > 0 ? null : "has no address";
                _hasServerFailed = isSlow;
            }
            catch (Exception exception) when (exception is SocketException or ArgumentException)
            {
                // "No such name" is the right answer for a pod that is down.
                SocketError? error = (exception as SocketException)?.SocketErrorCode;
                _problem = exception.Message;
                _hasServerFailed = isSlow || error is SocketError.TryAgain or SocketError.NoRecovery;
            }

            return _addresses;
        }
    }
}
