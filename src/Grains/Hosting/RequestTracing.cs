using System.Diagnostics;

namespace Diststore.Grains.Hosting;

/// <summary>Extends the traces of requests to the calls between nodes.</summary>
public static class RequestTracing
{
    /// <summary>Sends the context of a trace with each call, and adds a span for it at both nodes.</summary>
    public static ISiloBuilder AddRequestTracing(this ISiloBuilder builder) =>
        builder.AddOutgoingGrainCallFilter<BackgroundCallFilter>().AddActivityPropagation();

    // A request can start loops that run until the node stops, and they inherit its trace. Once the request's activity
    // has stopped, this filter detaches their calls from that trace.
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
