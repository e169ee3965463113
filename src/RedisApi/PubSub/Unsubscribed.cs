namespace Diststore.RedisApi.PubSub;

/// <summary>The confirmation that a subscription has ended.</summary>
/// <param name="Name">The channel or the pattern; null if the client had none.</param>
/// <param name="Remaining">The number of subscriptions that the client still has.</param>
internal readonly record struct Unsubscribed(string? Name, int Remaining);
