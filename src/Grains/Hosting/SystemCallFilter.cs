namespace Diststore.Grains.Hosting;

/// <summary>Ends a call between Orleans' own components as soon as its caller cancels it.</summary>
/// <remarks>
/// A node must learn whether a cancelled write was done, so it sets <c>WaitForCancellationAcknowledgement</c>: a
/// cancelled call still waits for its reply. That option applies to all calls, including those by which one silo probes
/// another for a third (an indirect probe). A paused or powered-off silo never replies. Without this filter such a
/// probe would have no result, so Orleans would never declare that silo dead.
/// </remarks>
internal sealed class SystemCallFilter : IOutgoingGrainCallFilter
{
    public Task Invoke(IOutgoingGrainCallContext context)
    {
        if (!context.TargetId.IsSystemTarget())
        {
            return context.Invoke();
        }

        CancellationToken cancellationToken = context.Request.GetCancellationToken();
        return context.Invoke().WaitAsync(cancellationToken);
    }
}
