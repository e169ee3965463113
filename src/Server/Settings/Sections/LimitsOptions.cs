using System.ComponentModel.DataAnnotations;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Limits</c>.</summary>
public sealed record LimitsOptions
{
    /// <summary>
    /// The largest value; use the same limit on all nodes and gateways. A job or another reply of a Redis write above
    /// 8 MiB holds up all writes for a moment.
    /// </summary>
    [Range(typeof(ByteSize), "1", "64 MiB")] // one message carries an entire value
    public ByteSize MaxValueBytes { get; set; } = ByteSize.FromMiB(4);

    /// <summary>
    /// The maximum number of client connections. With its first accepted request, a further one replaces the
    /// connection that has been idle longest, or is closed if none is idle.
    /// </summary>
    [Range(1, 1_000_000)]
    public int MaxConnections { get; set; } = 10_000;

    /// <summary>
    /// Memory for the requests and replies of all clients, at least 4 times Limits:MaxValueBytes. At the limit, slow
    /// clients are disconnected, or long requests and replies are refused.
    /// </summary>
    [Range(typeof(ByteSize), "1 MiB", "1024 GiB")]
    public ByteSize MaxClientMemory { get; set; } = ByteSize.FromMiB(256);

    /// <summary>
    /// Concurrent watchers of changes, at most half of Limits:MaxConnections. Above it, new ones get 503.
    /// </summary>
    [Range(1, 100_000)]
    public int MaxWatchers { get; set; } = 1000;

    /// <summary>
    /// The time for which requests wait if no primary answers. Afterwards they fail at once, until a primary is back.
    /// If this process dies, the elements of its blocking pops return after twice this time.
    /// </summary>
    [Range(typeof(Duration), "00:00:03", "00:00:30")]
    public Duration FailoverTimeout { get; set; } = new(TimeSpan.FromSeconds(15));
}
