namespace Diststore.Grains.Hosting;

/// <summary>Ends a call between Orleans' own components as soon as its caller cancels it.</summary>
/// <remarks>
/// <see cref="DiststoreGrainsExtensions"/> sets the Orleans option <c>WaitForCancellationAcknowledgement</c>, because a
/// node must learn whether a cancelled write was done. With this option, every cancelled call still waits for its
/// reply. That includes the indirect probes of Orleans, in which one silo asks another to probe a suspected silo. A
/// paused or powered-off silo never replies. Without this filter the probe would have no result, and Orleans would
/// never declare the suspected silo dead.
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
