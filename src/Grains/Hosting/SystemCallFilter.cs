namespace Diststore.Grains.Hosting;

/// <summary>Ends a call between Orleans' own components as soon as its caller cancels it.</summary>
/// <remarks>
/// A node waits for the reply to a cancelled write, and Orleans has only one option for the cancellation of all calls.
/// Without this filter, an indirect probe of a paused or powered-off silo would wait for a reply too. The probe would
/// then have no result, so Orleans would never declare that silo dead.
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
