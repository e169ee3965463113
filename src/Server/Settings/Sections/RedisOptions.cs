using System.ComponentModel.DataAnnotations;
using System.Net;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Redis</c>.</summary>
public sealed record RedisOptions
{
    /// <summary>
    /// The port of the Redis protocol, usually 6379, where reads return the newest value. Without access tokens it
    /// listens on loopback only.
    /// </summary>
    /// <value>a port, or 0 for none</value>
    [Range(0, IPEndPoint.MaxPort)]
    public int Port { get; set; }

    /// <summary>
    /// A second port of the Redis protocol, usually 6380. Reads can return cached entries, at most
    /// LocalCache:MaxStaleness old.
    /// </summary>
    /// <value>a port, or 0 for none</value>
    [Range(0, IPEndPoint.MaxPort)]
    public int LocalCachePort { get; set; }

    /// <summary>
    /// The address of Redis:Port that clients of Sentinel get. Set it behind NAT, or to a name in the certificate.
    /// </summary>
    /// <value>a host, or host:port</value>
    /// <default>Node:Address and Redis:Port</default>
    public string? AnnouncedAddress { get; set; }

    /// <summary>
    /// If true, admins may send FLUSHALL, and FLUSHDB in database 0. Both also delete the keys of HTTP clients.
    /// </summary>
    public bool AllowFlush { get; set; }

    /// <summary>If false, EVAL and the other commands for Lua scripts are refused. Many job queues need them.</summary>
    public bool Scripts { get; set; } = true;

    /// <summary>
    /// If true, the element of a blocking pop returns to its key after a failure. If false, the pops of this process's
    /// clients never return, as in Redis. A semaphore needs that, but a job queue can then lose jobs.
    /// </summary>
    public bool RequeuePops { get; set; } = true;

    /// <summary>
    /// The time limit of a large command, which runs alone and holds up all writes; zero turns them off. Use the same
    /// limit on all nodes and gateways.
    /// </summary>
    [Range(typeof(Duration), "00:00:00", "00:01:00")]
    public Duration MaxCommandTime { get; set; } = new(TimeSpan.FromSeconds(15));

    /// <summary>
    /// The limit for the writes and the reply of a large command, which may read four times as much. Gateways ignore
    /// it.
    /// </summary>
    [Range(typeof(ByteSize), "16 MiB", "128 MiB")]
    public ByteSize MaxCommandBytes { get; set; } = ByteSize.FromMiB(128);

    /// <summary>
    /// From 90 % of Data:MaxBytes on, the primary deletes the keys of these databases that were written longest ago.
    /// </summary>
    /// <value>numbers from 1 to 15, with commas between them</value>
    public CommaList EvictableDatabases { get; set; } = [];
}
