using Diststore.Cluster.Gateways;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Protocol;

namespace Diststore.Simulation.Harness;

/// <summary>
/// A gateway's connection to one process of a node. If the process is killed, the connection drops in half of the
/// cases. Otherwise it falls silent, as after a loss of power, until a call reaches the next process.
/// </summary>
internal sealed class SimNodeConnection : INodeConnection<SimNodeConnection>
{
    private readonly CancellationTokenSource _lost = new();
    private readonly SimNetwork _network;
    private readonly SimHost _gateway;
    private readonly SimScheduler _scheduler;
    private readonly SimNode _machine;
    private readonly Node _node;
    private readonly SimClock _clock;

    public SimNodeConnection(SimNetwork network, SimHost gateway, SimNode machine, SimClock clock)
    {
        _clock = clock;
        _network = network;
        _gateway = gateway;
        _scheduler = gateway.Scheduler;
        _machine = machine;
        _node = machine.Node!;
        machine.Killed += OnKilled;
    }

    public CancellationToken Lost => _lost.Token;

    public long ReceivedAt { get; private set; }

    /// <summary>The number of members in all replies to polls so far.</summary>
    public int MembersSent { get; private set; }

    public async Task<T> CallAsync<T>(Func<Node, ValueTask<T>> call)
    {
        T reply = await _network.CallAsync(_gateway, _machine.Name, (Node node) =>
        {
            if (node != _node)
            {
                _scheduler.Post(_lost.Cancel);
                throw new IOException("connection reset");
            }

            return call(node).AsTask();
        });
        ReceivedAt = _clock.GetTimestamp();
        return reply;
    }

    public Task<MemberList> PollAsync(long knownEpoch, long? knownVersion) =>
        CallAsync(async node =>
        {
            ResponderState state = await node.WaitForViewAsync(knownEpoch);
            SimMembership.Snapshot known = _network.Membership.KnownTo(node.Name);
            MemberList list = _machine.ChangeMemberList(new MemberList(known.Version, known.Members, state));
            MemberList reply = list.WithoutKnownMembers(knownVersion);
            MembersSent += reply.Members.Length;
            return reply;
        });

    public SimNodeConnection GetNode(string name) => name == _machine.Name ? this : throw new NotSupportedException();

    public ValueTask DisposeAsync()
    {
        _machine.Killed -= OnKilled;
        return ValueTask.CompletedTask;
    }

    private void OnKilled()
    {
        if (_gateway.Pump.Random.Next(2) == 0)
        {
            _scheduler.Post(_lost.Cancel);
        }
    }
}
