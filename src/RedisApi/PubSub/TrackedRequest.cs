using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.RedisApi.PubSub;

/// <summary>A pipeline of a tracking client that waits for its reply. Not thread-safe.</summary>
internal sealed class TrackedRequest(LogPosition polledBefore)
{
    /// <summary>The position through which the client had got its invalidations when the pipeline was sent.</summary>
    public LogPosition PolledBefore { get; set; } = polledBefore;

    /// <summary>The keys that are tracked only because the pipeline may read them.</summary>
    public List<string> NewKeys { get; } = [];

    /// <summary>The changes that wait for the reply, because the reply may cover them.</summary>
    public List<ChangedKey> Held { get; } = [];

    /// <summary>The timestamp of the first of these changes.</summary>
    public long HeldSince { get; set; }
}
