using System.Collections.Concurrent;

namespace Diststore.Core.Model.Protocol;

/// <summary>The subscriptions of one process, as the primary knows them. Thread-safe.</summary>
internal sealed class Subscriptions
{
    private readonly ConcurrentDictionary<string, int>[] _byKind = [new(), new(), new()];

    /// <summary>Returns the number of subscribers of each name that has any.</summary>
    public ConcurrentDictionary<string, int> Of(SubscriptionKind kind) => _byKind[(int)kind];

    public void Set(SubscriberCount count)
    {
        if (count.Subscribers > 0)
        {
            Of(count.Kind)[count.Name] = count.Subscribers;
        }
        else
        {
            Of(count.Kind).TryRemove(count.Name, out _);
        }
    }
}

/// <summary>The number of subscribers that a channel or a pattern has in one process.</summary>
/// <param name="Kind">The kind of the name.</param>
/// <param name="Name">The channel or the pattern, with one character for each byte.</param>
/// <param name="Subscribers">The number; 0 after the last subscriber has left.</param>
[GenerateSerializer, Immutable, Alias("diststore.subscribercount")]
public readonly record struct SubscriberCount(
    [property: Id(0)] SubscriptionKind Kind,
    [property: Id(1)] string Name,
    [property: Id(2)] int Subscribers
);

/// <summary>The kinds of names to which a client can subscribe.</summary>
public enum SubscriptionKind
{
    /// <summary>A channel of PUBLISH.</summary>
    Channel = 0,

    /// <summary>A pattern of such channels.</summary>
    Pattern = 1,

    /// <summary>
    /// A channel of SPUBLISH. There are no shards here, but these channels have a separate namespace.
    /// </summary>
    ShardChannel = 2,
}
