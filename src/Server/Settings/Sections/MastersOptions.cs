using System.ComponentModel.DataAnnotations;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Masters</c>.</summary>
public sealed record MastersOptions
{
    /// <summary>
    /// If false, this node votes, caches entries and answers, but does not become a master. For a small third machine.
    /// </summary>
    public bool Eligible { get; set; } = true;

    /// <summary>
    /// With 2, writes are refused while only one master is in sync, so that each write is in two whole copies.
    /// </summary>
    /// <value>1 or 2</value>
    [Range(1, 2)]
    public int MinInSync { get; set; } = 1;

    /// <summary>
    /// With three or more voters, writes wait while there is neither a secondary nor a working witness. If true, they go
    /// on, and the loss of the primary's disk loses them.
    /// </summary>
    public bool AllowOneDisk { get; set; }

    /// <summary>
    /// If a lone node starts with its clock behind its stored time, writes with an expiry wait. They go on if you then
    /// set this to the present time. It has no effect on later starts, so you need not remove it.
    /// </summary>
    /// <value>a time such as 2030-01-31T12:00:00Z; empty for none</value>
    public string ConfirmedTime { get; set; } = "";

    /// <summary>
    /// Time for which deleted keys are remembered. After a longer absence, a watcher of changes must start over, and a
    /// master must copy all data.
    /// </summary>
    [Range(typeof(Duration), "00:00:01", "366.00:00:00")]
    public Duration TombstoneRetention { get; set; } = new(TimeSpan.FromHours(1));

    /// <summary>
    /// Restart grace: time in which a master is not replaced after an orderly stop. Until it is back, there is no
    /// secondary to take over.
    /// </summary>
    [Range(typeof(Duration), "00:00:00", "1.00:00:00")]
    public Duration RestartGrace { get; set; }

    /// <summary>
    /// Minimum time during which a repeated write with the same Idempotency-Key is not applied again.
    /// </summary>
    [Range(typeof(Duration), "00:00:01", "1.00:00:00")]
    public Duration IdempotencyRetention { get; set; } = new(TimeSpan.FromMinutes(10));

    /// <summary>
    /// Time to wait for a reply of another node or voter. A master is replaced if it is silent for about half of it, or
    /// if its disk is this far behind the other master's. For that and for voters, at least 0.5 s is used.
    /// </summary>
    [Range(typeof(Duration), "00:00:00.05", "00:00:04")]
    public Duration ReplyTimeout { get; set; } = new(TimeSpan.FromSeconds(1));
}
