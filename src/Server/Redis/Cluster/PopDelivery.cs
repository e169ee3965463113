namespace Diststore.Server.Redis.Cluster;

/// <summary>The first thing that happens on a connection after the reply of a blocking pop.</summary>
internal enum NextStep
{
    /// <summary>Nothing, until the wait has ended. See <see cref="PopDelivery.HoldTime"/>.</summary>
    Silence,
    Command,
    ClosedByClient,
    ClosedByServer,
}

/// <summary>All that a process knows about the reply of a blocking pop.</summary>
/// <param name="HasArrived">True if the client's machine has acknowledged the reply.</param>
/// <param name="Next">The connection's next step.</param>
/// <param name="WasPaused">
/// True if this process was paused meanwhile, so that the client's other commands may have timed out.
/// </param>
/// <param name="Reply">The time since the reply was sent.</param>
/// <param name="PreviousReply">The same for the connection's previous pop, or for this one if it is the first.</param>
/// <param name="Failure">
/// The time since this process lost the primary or the broker session of its subscribers, or answered LOADING or
/// UNKNOWN to the client's <see cref="ClientGroup"/>.
/// </param>
internal readonly record struct PopDelivery(
    bool HasArrived,
    NextStep Next,
    bool WasPaused,
    TimeSpan Reply,
    TimeSpan PreviousReply,
    TimeSpan Failure
)
{
    /// <summary>
    /// The wait for the client's next command; up to three times if writes are slow. Celery records a task by a write
    /// on another connection, and drops the task if that fails. Each write has its outcome in this time.
    /// </summary>
    public static readonly TimeSpan HoldTime = ClusterCalls.MaxWait + TimeSpan.FromSeconds(1);

    /// <summary>
    /// Returns whether the elements must be requeued: the reply may not have reached the client's machine, or something
    /// failed before the client took them over. In doubt, a duplicate is better than a loss.
    /// </summary>
    public bool MustRequeue() =>
        this switch
        {
            { HasArrived: false } => true,
            { Next: NextStep.Command } => false,
            { Next: NextStep.ClosedByServer } => true,
            { WasPaused: true } => true,

            // A busy worker notices a failure only after its previous job. It then closes without reading the reply.
            { Next: NextStep.ClosedByClient } => Failure < PreviousReply + HoldTime,
            _ => Failure < Reply + HoldTime,
        };
}
