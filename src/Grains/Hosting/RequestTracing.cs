using System.Diagnostics;

namespace Diststore.Grains.Hosting;

/// <summary>Extends the traces of requests to the calls between nodes.</summary>
public static class RequestTracing
{
    /// <summary>Sends the trace context with each grain call, and adds a span for the call at both nodes.</summary>
    public static ISiloBuilder AddRequestTracing(this ISiloBuilder builder) =>
        builder.AddOutgoingGrainCallFilter<BackgroundCallFilter>().AddActivityPropagation();

    // A request can start loops that run until the node stops. These loops inherit the request's trace. Once the
    // request's Activity has stopped, this filter detaches the calls of the loops from that trace.
    private sealed class BackgroundCallFilter : IOutgoingGrainCallFilter
    {
        public Task Invoke(IOutgoingGrainCallContext context)
        {
            if (Activity.Current is { IsStopped: true })
            {
                Activity.Current = null;
            }

            return context.Invoke();
        }
    }
}
