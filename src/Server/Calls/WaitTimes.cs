using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;

namespace Diststore.Server.Calls;

/// <summary>The times for which the requests of clients wait, and how they depend on each other.</summary>
/// <param name="FailoverTimeout">After this time without a primary, commands fail.</param>
/// <param name="MaxCommandTime">The time limit of a large command.</param>
public sealed record WaitTimes(TimeSpan FailoverTimeout, TimeSpan MaxCommandTime)
{
    /// <summary>The pause before an attempt is repeated.</summary>
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(50);

    /// <summary>The same for a large command, because each of its attempts can send 64 MiB.</summary>
    public static readonly TimeSpan LargeRetryPause = 5 * RetryPause;

    /// <summary>A waiting command checks this often whether its time is up, and whether its client has gone.</summary>
    public static readonly TimeSpan CheckPeriod = 2 * RetryPause;

    /// <summary>
    /// If a client closes after its write has waited this long, it may have timed out, so the later writes of its group
    /// wait for that write. With zero, a program that closes after each write without waiting would be limited to one
    /// write for each fsync.
    /// </summary>
    public static readonly TimeSpan MinClientTimeout = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// A command that has waited this long is <em>delayed</em>. It can then end if its client has gone. This is not
    /// zero, because some clients send commands and close at once, or close only their sending side.
    /// </summary>
    public static readonly TimeSpan DisconnectCheckDelay = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// A probe without an answer has failed after this time. <see cref="FailoverTimeout"/> is no less.
    /// </summary>
    public static readonly TimeSpan Probe = TimeSpan.FromSeconds(3);

    /// <summary>
    /// The time for which commands still run after their connection or their process has begun to end.
    /// </summary>
    public static readonly TimeSpan Drain = TimeSpan.FromSeconds(3);

    /// <summary>
    /// A script goes on to the next primary only within this time of its lost attempt. A stuck script takes longer to
    /// end its primary, so it never reaches the next one.
    /// </summary>
    public static readonly TimeSpan ScriptRepeat = CommandLimits.StuckMargin;

    /// <summary>
    /// The time for which a pop's ack stays pending. Celery can leave a reply unread for half a minute, while it runs
    /// its timers.
    /// </summary>
    public static readonly TimeSpan AckDelay = TimeSpan.FromSeconds(60);

    /// <summary>
    /// The further delay after a forced disconnect, in which a worker may close.
    /// </summary>
    public static readonly TimeSpan AckDelayAfterForcedDisconnect = TimeSpan.FromHours(1);

    /// <summary>The delay in a process that stops. A longer one would repeat running jobs at each upgrade.</summary>
    public static readonly TimeSpan AckDelayAtStop = TimeSpan.FromSeconds(4);

    /// <summary>A failure this long before a pop still counts, because its client can notice it late.</summary>
    public static readonly TimeSpan PopLookBack = TimeSpan.FromSeconds(4);

    /// <summary>The period of the checks whether a pop's reply has arrived, and of the requests with acks.</summary>
    public static readonly TimeSpan PopCheckPeriod = TimeSpan.FromMilliseconds(25);

    /// <summary>The time for which requests may still wait after their process has begun to stop.</summary>
    public TimeSpan MaxStopTime { get; init; } = Drain;

    /// <summary>The deadline of a pop whose ack is pending is postponed this often.</summary>
    public TimeSpan PopExtension => FailoverTimeout / 3;

    /// <summary>
    /// The time in which this process must acknowledge a pop, or extend its deadline. Both the pop's reply and the
    /// extension may wait for the failover timeout.
    /// </summary>
    public TimeSpan VisibilityTimeout => 2 * FailoverTimeout;

    /// <summary>
    /// The longest wait of a command for any reason. It outlasts a large command and the pause after it.
    /// </summary>
    public TimeSpan MaxWait => (2 * MaxCommandTime).AtLeast(FailoverTimeout);
}
