using System.Diagnostics;

namespace Diststore.Core.Model.Monitoring;

/// <summary>
/// Creates the spans of a request within a node. If the request is not traced, this class creates no spans and costs
/// almost nothing. Thread-safe.
/// </summary>
public static class RequestTrace
{
    /// <summary>The name of the source of all spans.</summary>
    public const string SourceName = "Diststore";

    private static readonly ActivitySource Source = new(SourceName);

    /// <summary>
    /// The span of the current request; <see langword="null"/> if the request is not traced. A stopped span does not
    /// count, because a background loop that a request has started can outlive the request.
    /// </summary>
    public static Activity? Current => Activity.Current is { Recorded: true, IsStopped: false } span ? span : null;

    /// <summary>Starts a step of the current request. The caller disposes the span at its end.</summary>
    /// <param name="name">The name of the step.</param>
    /// <param name="node">The node that the step waits for.</param>
    public static Activity? Start(string name, string? node = null)
    {
        if (Current is null)
        {
            return null;
        }

        Activity? span = Source.StartActivity(name);
        span?.SetTag("diststore.node", node);
        return span;
    }

    /// <summary>
    /// Adds a span for a step that has ended. Returns the context of the new span, or <paramref name="parent"/> if no
    /// span was created.
    /// </summary>
    public static ActivityContext Add(
        ActivityContext parent,
        string name,
        string node,
        DateTimeOffset start,
        DateTimeOffset end
    )
    {
        using Activity? span = Source.StartActivity(name, ActivityKind.Internal, parent, startTime: start);
        span?.SetTag("diststore.node", node).SetEndTime(end.UtcDateTime);
        return span?.Context ?? parent;
    }
}
