namespace Diststore.Core.Model.Monitoring;

/// <summary>An event before a node records it.</summary>
/// <param name="Kind">The kind, for programs.</param>
/// <param name="Level">The importance.</param>
/// <param name="Text">A short sentence without a final period.</param>
/// <param name="Detail">The reason or the consequences, if known.</param>
public sealed record EventDraft(string Kind, EventLevel Level, string Text, string? Detail = null)
{
    /// <summary>The maximum length of a text or a detail. Longer ones are cut.</summary>
    public const int MaxLength = 500;

    /// <summary>
    /// The event's id, if several nodes can record the same event. All of these nodes use this id, so the event is
    /// listed once.
    /// </summary>
    public string? SharedId { get; init; }

    /// <summary>
    /// True if every node records the event itself, so that no node has to send the event to the others.
    /// </summary>
    public bool IsSeenByAll { get; init; }

    /// <summary>The node that the event is about; <see langword="null"/> for the recording node.</summary>
    public string? Node { get; init; }

    /// <summary>When it happened; <see langword="null"/> for the time of the record.</summary>
    public DateTimeOffset? Time { get; init; }

    /// <summary>Returns the finished event. <paramref name="recorder"/> is the name of the recording node.</summary>
    public ClusterEvent ToEvent(string id, DateTimeOffset time, string recorder) =>
        new(id, Time ?? time, Node ?? recorder, Kind, Level, Truncate(Text), Detail is null ? null : Truncate(Detail));

    /// <summary>Checks events from another node.</summary>
    /// <exception cref="ArgumentException">There are too many events, or a text is too long.</exception>
    public static void Validate(ClusterEvent[] events)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(events.Length, IClusterEvents.MaxEvents);
        if (events.Any(HasTooLongText))
        {
            throw new ArgumentException("an event is too long");
        }
    }

    private static bool HasTooLongText(ClusterEvent clusterEvent)
    {
        string[] texts =
        [
            clusterEvent.Id,
            clusterEvent.Node,
            clusterEvent.Kind,
            clusterEvent.Text,
            clusterEvent.Detail ?? "",
        ];
        return texts.Any(static text => text.Length > MaxLength);
    }

    private static string Truncate(string text)
    {
        if (text.Length <= MaxLength)
        {
            return text;
        }

        int length = MaxLength - 1; // leaves room for the ellipsis
        if (char.IsHighSurrogate(text[length - 1]))
        {
            length--; // does not split a surrogate pair
        }

        return text[..length] + "…";
    }
}
