namespace Diststore.RedisApi.Cluster;

/// <summary>
/// The connections of one access token from one IP address. They probably belong to one program, which can act on one
/// connection after what it has learned on another. Thread-safe.
/// </summary>
internal sealed class ClientGroup
{
    private const int MaxMasterNames = 16;

    private readonly Lock _lock = new();
    private volatile string[] _masterNames = []; // written under _lock

    /// <summary>
    /// The last failure that a client has seen: LOADING, UNKNOWN, a connection that this process has closed, or a
    /// delayed command that the client has left. A <see cref="LastForcedDisconnect"/> does not count.
    /// </summary>
    public LastOccurrence LastFailure { get; } = new();

    /// <summary>
    /// The last command that was refused at a limit, as with OOM, or the last connection that was killed, or closed
    /// because it read too slowly. That happens in a healthy cluster too, and often concerns another program.
    /// </summary>
    public LastOccurrence LastForcedDisconnect { get; } = new();

    public GroupPops Pops { get; } = new();

    /// <summary>
    /// The latest master names for which the connections have asked Sentinel. Most clients ignore the events for other
    /// names.
    /// </summary>
    public string[] MasterNames => _masterNames;

    public void AddMasterName(string name)
    {
        // Clients split an event at its spaces. A name with spaces could send them, with their access tokens, anywhere.
        if (!name.ContainsAnyExceptInRange('!', '~'))
        {
            lock (_lock)
            {
                _masterNames = [.. _masterNames.Prepend(name).Distinct().Take(MaxMasterNames)];
            }
        }
    }
}

/// <summary>The time at which something has last happened. Thread-safe.</summary>
internal sealed class LastOccurrence
{
    private const long Never = long.MinValue;

    private long _timestamp = Never;

    public void Record(TimeProvider time) => Volatile.Write(ref _timestamp, time.GetTimestamp());

    /// <summary>Returns the time since then; <see cref="TimeSpan.MaxValue"/> if it never has.</summary>
    public TimeSpan Age(TimeProvider time)
    {
        long timestamp = Volatile.Read(ref _timestamp);
        return timestamp == Never ? TimeSpan.MaxValue : time.GetElapsedTime(timestamp);
    }
}
