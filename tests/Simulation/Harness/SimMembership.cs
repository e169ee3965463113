using Diststore.Core.Model.Protocol;

namespace Diststore.Simulation.Harness;

/// <summary>The membership. Each host learns of a change at a time of its own, as by the gossip of Orleans.</summary>
internal sealed class SimMembership(Pump pump)
{
    public static readonly TimeSpan MaxDelay = TimeSpan.FromMilliseconds(300);

    private readonly SortedDictionary<string, Snapshot> _knownByHost = new(StringComparer.Ordinal);
    private Snapshot _current = new(Version: 0, Members: []);

    public Snapshot KnownTo(string host)
    {
        _knownByHost.TryAdd(host, _current);
        return _knownByHost[host];
    }

    /// <summary>Adds a new incarnation of a node. The node itself knows that at once.</summary>
    public void Join(string node, string endpoint)
    {
        Change([.. Without(node), new Member(node, $"{node}@{_current.Version}", IsLeaving: false, endpoint)]);
        _knownByHost.Remove(node);
    }

    public void Remove(string node) => Change(Without(node));

    private IEnumerable<Member> Without(string node) => _current.Members.Where(member => member.Name != node);

    private void Change(IEnumerable<Member> members)
    {
        var next = new Snapshot(
            _current.Version + 1,
            [.. members.OrderBy(static member => member.Name, StringComparer.Ordinal)]
        );
        _current = next;
        foreach (string host in _knownByHost.Keys)
        {
            pump.Schedule(MaxDelay * pump.Random.NextDouble(), () =>
            {
                if (KnownTo(host).Version < next.Version)
                {
                    _knownByHost[host] = next;
                }
            });
        }
    }

    internal sealed record Snapshot(long Version, Member[] Members)
    {
        public IReadOnlyList<string> Names { get; } = [.. Members.Select(static member => member.Name)];
    }
}
