using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.RedisApi.PubSub;

/// <summary>
/// Remembers the versions that tracking clients know from their replies, until the polls have passed these versions. A
/// client needs no invalidation for a change through such a version. Not thread-safe.
/// </summary>
internal sealed class KnownVersions
{
    // Beyond this number, a further version is not remembered, so its client gets a surplus invalidation.
    private const int MaxVersions = 1 << 15;

    private readonly Dictionary<(Tracking Client, string Key), LogPosition> _versions = [];

    /// <summary>The timeline of the polls, and so of all versions.</summary>
    public Guid Timeline { get; private set; }

    /// <summary>The position through which the polls have reported all changes.</summary>
    public LogPosition Polled { get; private set; }

    /// <summary>Notes that a client with a request under way knows all changes of a key through a version.</summary>
    public void Add(Tracking client, string key, LogPosition version)
    {
        if (_versions.Count < MaxVersions && !KnewBeforeReply(client, key, version))
        {
            _versions[(client, key)] = version;
            client.NewestKnown = version > client.NewestKnown ? version : client.NewestKnown;
        }
    }

    public bool Covers(Tracking client, ChangedKey change) =>
        _versions.TryGetValue((client, change.Key), out LogPosition known) && change.Version <= known;

    /// <summary>
    /// Returns whether a client knows all changes of a key through a version: from a reply, or from the polls before
    /// its request. Later polls prove nothing, because a poll may list only the last change of a key.
    /// </summary>
    public bool KnewBeforeReply(Tracking client, string key, LogPosition version) =>
        version <= client.Request!.PolledBefore || Covers(client, new ChangedKey(key, version));

    /// <summary>Moves on to the end of a page, and forgets the versions that are no longer needed.</summary>
    public void OnPolled(InvalidationPage page)
    {
        Timeline = page.Timeline;
        Polled = page.Through;
        foreach (((Tracking client, string key), LogPosition version) in _versions)
        {
            if (page.RequiresReset || version <= (client.Request?.PolledBefore ?? Polled))
            {
                _versions.Remove((client, key));
            }
        }
    }
}
