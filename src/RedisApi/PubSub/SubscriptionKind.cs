namespace Diststore.RedisApi.PubSub;

/// <summary>The kinds of names to which a client can subscribe.</summary>
internal enum SubscriptionKind
{
    Channel = 0,
    Pattern = 1,

    /// <summary>
    /// A channel of SPUBLISH. There are no shards here, but these channels have a separate namespace.
    /// </summary>
    ShardChannel = 2,
}

/// <summary>The confirmation that a subscription has ended.</summary>
/// <param name="Name">The channel or the pattern; null if the client had none.</param>
/// <param name="Remaining">The number of subscriptions that the client still has.</param>
internal readonly record struct Unsubscribed(string? Name, int Remaining);
