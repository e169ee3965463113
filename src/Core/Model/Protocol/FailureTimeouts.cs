namespace Diststore.Core.Model.Protocol;

/// <summary>
/// The times by which masters are judged. All follow from <c>Masters:ReplyTimeout</c>. The figures in the comments are
/// those for its default of one second.
/// </summary>
internal readonly struct FailureTimeouts(TimeSpan replyTimeout)
{
    // With less, an ordinary garbage collection would count as a failure.
    private static readonly TimeSpan MinUnit = TimeSpan.FromMilliseconds(500);

    private readonly TimeSpan _unit = replyTimeout > MinUnit ? replyTimeout : MinUnit;

    /// <summary>A master tells the registry if a poll or a batch takes longer: 100 ms.</summary>
    public TimeSpan Late => _unit / 10;

    /// <summary>The timeout of a plain ping in a round: 500 ms.</summary>
    public TimeSpan Ping => _unit / 2;

    /// <summary>The time for a vote or a ping that writes, and by which a disk may be behind the other: 1 s.</summary>
    public TimeSpan Disk => _unit;

    /// <summary>A read of many rows hangs after 10 s. A read of one key gets <see cref="Disk"/>.</summary>
    public TimeSpan Scan => 10 * _unit;

    /// <summary>The step in which a comparison counts time: 25 ms.</summary>
    public TimeSpan Step => _unit / 40;

    /// <summary>The silence after which a master is lost, if the other master misses it too: 450 ms.</summary>
    public TimeSpan Silence => 18 * Step;

    /// <summary>The same for a new primary, which may still be compiling its code: 900 ms.</summary>
    public TimeSpan SilenceOfNewPrimary => 2 * Silence;

    /// <summary>The time for which a primary is new: 5 s.</summary>
    public TimeSpan WarmUp => 5 * _unit;

    /// <summary>The limit of a silence that may have a harmless cause: 1.5 s.</summary>
    public TimeSpan LongSilence => 1.5 * _unit;

    /// <summary>The time after a stall for which <see cref="LongSilence"/> applies: 3 s.</summary>
    public TimeSpan AfterStall => 3 * _unit;

    /// <summary>A comparison ends without a result if neither master writes for this long: 3 s.</summary>
    public TimeSpan Comparison => 3 * _unit;
}
