using System.Diagnostics.CodeAnalysis;
using System.Net;
using Diststore.Server.Limits;

namespace Diststore.Server.Connections;

/// <summary>
/// Limits the memory of the connections whose clients have not yet authenticated. Beyond the limit it evicts those
/// of the busiest address, stalled ones first. The address comes first, because a flood slows the process down, and
/// then the clients of other addresses look stalled too. Thread-safe.
/// </summary>
internal sealed class NewConnections(long maxBytes, TimeProvider time)
{
    /// <summary>The memory that TLS needs for one connection, in bytes. Most of it is outside .NET's heap.</summary>
    public const int TlsBytes = 64 * 1024;

    /// <summary>
    /// The most that one connection counts, in bytes: the longest request line and headers, and a full buffer of
    /// responses. Otherwise the sum would grow forever for a health check, which never authenticates.
    /// </summary>
    public const int MaxConnectionBytes = 384 * 1024;

    /// <summary>
    /// The maximum number of connections that do not wait for a handshake. Each has a socket and a parser of about
    /// 25 KiB, which are not counted, and all of them could send at once.
    /// </summary>
    public const int MaxUnqueued = 4096;

    /// <summary>
    /// The maximum number of running handshakes of one address. A client that is slower than the server must still
    /// finish these before they count as stalled.
    /// </summary>
    public const int MaxHandshakesPerAddress = 64;

    private const int LongRequestBytes = 32 * 1024; // of memory, which 4 KiB of input need

    private readonly Lock _lock = new(); // guards the fields below
    private readonly HashSet<NewConnection> _connections = [];
    private readonly HashSet<NewConnection> _withTls = [];
    private readonly Dictionary<IPAddress, AddressLoad> _addresses = [];
    private long _bytes;
    private int _queued;

    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _connections.Count;
            }
        }
    }

    /// <summary>
    /// Counts a connection until <see cref="Remove"/>. If there are <paramref name="maxCount"/> already, evicts one.
    /// </summary>
    public NewConnection Add(EndPoint? client, int maxCount, Action evict)
    {
        IPAddress address = (client as IPEndPoint)?.Address ?? IPAddress.None;
        NewConnection added;
        NewConnection? evicted = null;
        lock (_lock)
        {
            if (_connections.Count >= maxCount || _connections.Count - _queued >= MaxUnqueued)
            {
                long stalledBefore = StalledBefore();
                evicted = _connections.MaxBy(other =>
                    (other.Address.Connections, IsStalled(other, stalledBefore), !other.IsQueued, -other.Since)
                )!;
                Remove(evicted);
            }

            if (!_addresses.TryGetValue(address, out AddressLoad? load))
            {
                load = new AddressLoad(address);
                _addresses.Add(address, load);
            }

            added = new NewConnection(this, load, evict) { Since = time.GetTimestamp() };
            load.Connections++;
            _connections.Add(added);
        }

        evicted?.Evict();
        return added;
    }

    /// <summary>Stops counting a connection. Returns false if it was removed or evicted before.</summary>
    public bool Remove(NewConnection connection)
    {
        lock (_lock)
        {
            if (!_connections.Remove(connection))
            {
                return false;
            }

            _withTls.Remove(connection);
            SetQueued(connection, isQueued: false);
            Resize(connection, bytes: 0);
            connection.IsCounted = false;
            connection.Address.Connections--;
            if (connection.Address.Connections == 0)
            {
                _addresses.Remove(connection.Address.Value);
            }

            return true;
        }
    }

    /// <summary>Adds to the memory of a connection, and evicts connections until all fit.</summary>
    public void Charge(NewConnection connection, long bytes)
    {
        List<NewConnection> evicted = [];
        lock (_lock)
        {
            if (!connection.IsCounted)
            {
                return;
            }

            if (connection.Bytes == 0)
            {
                // A pool may open a connection long before it uses it.
                connection.Since = time.GetTimestamp();
            }

            Resize(connection, Math.Min(connection.Bytes + bytes, MaxConnectionBytes));
            if (_bytes > maxBytes)
            {
                evicted = FreeMemory(connection);
            }
        }

        evicted.ForEach(static other => other.Evict());
    }

    /// <summary>Notes that a connection waits until <see cref="BeginHandshake"/>.</summary>
    public void QueueHandshake(NewConnection connection)
    {
        lock (_lock)
        {
            SetQueued(connection, isQueued: connection.IsCounted);
        }
    }

    /// <summary>
    /// Returns false while too many handshakes run. Otherwise those of a slow client would evict each other. Together,
    /// they get half of the memory that other connections leave, but each address gets at least one. A finished
    /// handshake only takes memory. Once it has stalled, a further one may evict it.
    /// </summary>
    public bool HasRoomForHandshake(NewConnection connection)
    {
        lock (_lock)
        {
            long stalledBefore = StalledBefore();
            IEnumerable<NewConnection> recent = _withTls.Where(other => !IsStalled(other, stalledBefore));
            IEnumerable<NewConnection> running = recent.Where(static other => !other.HasFinishedHandshake);
            long bytesWithoutTls = _bytes - _withTls.Sum(static other => other.Bytes);
            long finishedBytes = recent.Sum(static other => other.HasFinishedHandshake ? other.Bytes : 0);
            long neededBytes = running.Sum(static other => other.Bytes) + TlsBytes;
            if (neededBytes > (maxBytes - bytesWithoutTls - finishedBytes) / 2)
            {
                return !recent.Any(other => other.Address == connection.Address);
            }

            return running.Count(other => other.Address == connection.Address) < MaxHandshakesPerAddress;
        }
    }

    /// <summary>Ends the wait of a connection, and charges it for TLS.</summary>
    public void BeginHandshake(NewConnection connection)
    {
        lock (_lock)
        {
            SetQueued(connection, isQueued: false);
            connection.Since = time.GetTimestamp();
            if (connection.IsCounted)
            {
                _withTls.Add(connection);
            }
        }

        Charge(connection, TlsBytes);
    }

    /// <summary>Lets another handshake of the same address begin. The connection keeps its memory for TLS.</summary>
    public void FinishHandshake(NewConnection connection)
    {
        lock (_lock)
        {
            connection.HasFinishedHandshake = true;
        }
    }

    private static bool IsStalled(NewConnection connection, long stalledBefore) =>
        !connection.IsQueued && connection.Since <= stalledBefore;

    private long StalledBefore() =>
        time.GetTimestamp() - (long)(ClientAccount.StallThreshold.TotalSeconds * time.TimestampFrequency);

    // Returns the connections that it has removed. Within one address the largest goes first, which spares ordinary
    // clients that share a proxy with a flood.
    private List<NewConnection> FreeMemory(NewConnection growing)
    {
        long stalledBefore = StalledBefore();
        IOrderedEnumerable<NewConnection> others = _connections
            .Where(other => other.Bytes > 0 && other != growing)
            .OrderByDescending(other => (other.Address.Bytes, IsStalled(other, stalledBefore), other.Bytes));

        // A long request does not displace others of its own address until they have stalled. Otherwise the process
        // would parse every request of a flood, only to drop it for the next one.
        bool isLong = growing.Bytes >= LongRequestBytes && !_withTls.Contains(growing);
        NewConnection? first = others.FirstOrDefault();
        if (isLong && first?.Address == growing.Address && !IsStalled(first, stalledBefore))
        {
            Remove(growing);
            return [growing];
        }

        // Frees more than is needed now. Otherwise each packet of a flood would cause a sort.
        long targetBytes = maxBytes - (maxBytes / 16);
        NewConnection[] candidates = [.. others];
        List<NewConnection> removed = [];
        for (int i = 0; i < candidates.Length && _bytes > targetBytes; i++)
        {
            Remove(candidates[i]);
            removed.Add(candidates[i]);
        }

        return removed;
    }

    private void SetQueued(NewConnection connection, bool isQueued)
    {
        if (connection.IsQueued != isQueued)
        {
            connection.IsQueued = isQueued;
            _queued += isQueued ? 1 : -1;
        }
    }

    private void Resize(NewConnection connection, long bytes)
    {
        long added = bytes - connection.Bytes;
        connection.Bytes = bytes;
        connection.Address.Bytes += added;
        _bytes += added;
    }

    /// <summary>The new connections of one address. The numbers are guarded by the lock of the set.</summary>
    [SuppressMessage("Reliability", "CA1001", Justification = "A semaphore without a wait handle needs no disposal.")]
    internal sealed class AddressLoad(IPAddress value)
    {
        public IPAddress Value => value;

        public int Connections { get; set; }

        public long Bytes { get; set; }

        /// <summary>Held by the connection whose TLS handshake is the next one of this address.</summary>
        public SemaphoreSlim NextHandshake { get; } = new(1);
    }
}
