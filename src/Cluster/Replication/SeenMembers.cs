using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication;

/// <summary>
/// Remembers the members of the cluster, to tell a node that has left from one that this node has not seen yet. Node
/// scheduler only.
/// </summary>
internal sealed class SeenMembers(ITransport transport)
{
    // A set with more names is cleared, and filled with the current members.
    private const int MaxNames = 4096;

    private readonly HashSet<string> _names = [];
    private IReadOnlyList<string>? _lastMembers;

    /// <summary>Remembers the current members.</summary>
    public void Record()
    {
        IReadOnlyList<string> members = transport.Members;
        if (!ReferenceEquals(members, _lastMembers))
        {
            _lastMembers = members;
            if (_names.Count > MaxNames)
            {
                _names.Clear();
            }

            _names.UnionWith(members);
        }
    }

    /// <summary>True if <see cref="Record"/> has seen the node as a member, and it is no longer one.</summary>
    public bool HasLeft(string node) => _names.Contains(node) && !transport.Members.Contains(node);
}
