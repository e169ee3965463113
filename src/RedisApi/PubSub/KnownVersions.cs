using System.IO.Hashing;
using System.Runtime.InteropServices;
using Diststore.Core.Model.Commands;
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

    // The version of the last polled change, by the hash of its key. A collision costs a surplus invalidation.
    private readonly LogPosition[] _lastChanges = new LogPosition[1 << 12];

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

    /// <summary>
    /// Returns whether a poll during a client's request may have listed a change of a key that the reply lacks.
    /// </summary>
    public bool MayHaveMissed(Tracking client, ReportedKey read) =>
        LastChangeOf(read.Key) > client.Request!.PolledBefore && LastChangeOf(read.Key) != read.Version;

    /// <summary>Moves on to the end of a page, and forgets the versions that are no longer needed.</summary>
    public void OnPolled(InvalidationPage page)
    {
        Timeline = page.Timeline;
        Polled = page.Through;
        foreach (ChangedKey change in page.Changes)
        {
            ref LogPosition last = ref LastChangeOf(change.Key);
            last = change.Version > last ? change.Version : last; // a node can list an old change again
        }

        if (page.RequiresReset)
        {
            Array.Fill(_lastChanges, Polled);
        }

        foreach (((Tracking client, string key), LogPosition version) in _versions)
        {
            if (page.RequiresReset || version <= (client.Request?.PolledBefore ?? Polled))
            {
                _versions.Remove((client, key));
            }
        }
    }

    private ref LogPosition LastChangeOf(string key) =>
        ref _lastChanges[XxHash32.HashToUInt32(MemoryMarshal.AsBytes(key.AsSpan())) % _lastChanges.Length];
}
