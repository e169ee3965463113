using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Gateways;

/// <summary>A gateway's knowledge of the cluster, merged from the replies of several nodes. Not thread-safe.</summary>
internal sealed class KnownMembers(Random random)
{
    /// <summary>Limits the nodes that a gateway uses. So a hundred nodes cost it no more than six.</summary>
    public const int MaxChosen = 6;

    private Dictionary<string, KnownMember> _byIncarnation = [];
    private long _version;

    /// <summary>The newest view; null before the first election. Thread-safe.</summary>
    public MasterView? View { get; private set; }

    /// <summary>The endpoints of the masters and of some other nodes, which each gateway chooses at random.</summary>
    public string[] ChosenEndpoints { get; private set; } = [];

    /// <summary>Thread-safe.</summary>
    public int Count => _byIncarnation.Count;

    /// <summary>
    /// Takes a new reply, and the last replies of the other nodes that answer now. Older replies do not count, because
    /// versions and epochs begin anew if a new cluster replaces this one.
    /// </summary>
    public void Update(MemberList reply, IEnumerable<MemberList> others)
    {
        MemberList[] lists = [reply, .. others];
        View = lists.MaxBy(static list => list.Responder.Epoch)!.Responder.View;
        MemberList newest = lists.MaxBy(static list => list.Version)!;
        _version = newest.Version;
        _byIncarnation = newest.Members.ToDictionary(static member => member.Incarnation, FindOrCreate);

        // Not every node knows the endpoint of another node, and it does not change during an incarnation.
        foreach (Member member in reply.Members)
        {
            if (_byIncarnation.TryGetValue(member.Incarnation, out KnownMember? known))
            {
                known.Endpoint ??= member.Endpoint;
            }
        }

        IEnumerable<string> endpoints = newest
            .Members.Where(static member => !member.IsLeaving)
            .OrderByDescending(member => member.Name == View?.Primary.Name || member.Name == View?.Other?.Name)
            .ThenBy(member => _byIncarnation[member.Incarnation].Rank)
            .Select(member => _byIncarnation[member.Incarnation].Endpoint)
            .OfType<string>();
        ChosenEndpoints = [.. endpoints.Take(MaxChosen)];
    }

    /// <summary>Returns whether the sender of a reply was a member then, and has been declared dead since.</summary>
    public bool HasDied(MemberList reply)
    {
        if (reply.Version >= _version)
        {
            return false;
        }

        Member? sender = Array.Find(reply.Members, member => member.Name == reply.Responder.Id.Name);
        return sender is not null && !_byIncarnation.ContainsKey(sender.Incarnation);
    }

    /// <summary>Returns whether a node takes itself for the primary, although it has left the in-sync set.</summary>
    public bool IsDeposed(ResponderState node) =>
        node.View?.Primary == node.Id && View?.Epoch > node.Epoch && !View.InSyncSet.Contains(node.Id);

    private KnownMember FindOrCreate(Member member) =>
        _byIncarnation.GetValueOrDefault(member.Incarnation) ?? new KnownMember { Rank = random.Next() };

    private sealed class KnownMember
    {
        /// <summary>A random number. The lowest ones are chosen, so a new node replaces at most one other.</summary>
        public required int Rank { get; init; }

        public string? Endpoint { get; set; }
    }
}
