using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Harness;

/// <summary><content>A primary that is replaced and does not know it.</content></summary>
internal sealed partial class SimCluster
{
    /// <summary>
    /// Cuts a primary off until its secondary is the secondary of another one, with the same log. Then it reaches only
    /// that node again. Its write must not be acknowledged, because the new primary does not get it.
    /// </summary>
    public void RunReturningFormerPrimary()
    {
        Call(Nodes[0], static node => node.WriteAsync(new Write("key", [1])));
        RunFor(Settling);
        (SimNode former, SimNode other) = (Masters[0], Masters[1]);
        string[] others = [.. Nodes.Select(static node => node.Name).Concat(RegistryNames).Except([former.Name])];
        _network.Separate(former.Name, others);
        RunFor(2 * Settling);
        Call(other, static node => node.Admin.StepDownAsync(null));
        RunFor(Settling);
        _pump.Require(other.Node!.Role == NodeRole.Secondary, $"{other.Name} is not the secondary; {Storage.View}");

        _network.HealLinks();
        _network.Separate(former.Name, others.Except([other.Name]));
        WriteResult written = Call(former, static node => node.WriteAsync(new Write("key", [2])));
        ReadResult read = Call(Masters[0], static node => node.GetAsync("key", new ReadOptions(IsStrong: true)));
        _pump.Require(!written.IsAcknowledged || read.Entry?.Value?[0] == 2, "a replaced primary acknowledged a write");
    }

    /// <summary>
    /// Cuts a primary off while a write waits there. The next primary orders another write at the same sequence, and
    /// the former primary then syncs as a learner. Its own write is lost, and must not be acknowledged.
    /// </summary>
    public void RunRejoiningWithWaitingWrite()
    {
        Call(Nodes[0], static node => node.WriteAsync(new Write("key", [1])));
        RunFor(Settling);
        SimNode former = Masters[0];
        SimNode next = Masters[1];
        var request = new ForwardedWrite(Storage.View!.Epoch, new Write("key", [2]).AsRequest());
        _network.Separate(
            former.Name,
            Nodes.Select(static node => node.Name).Concat(RegistryNames).Except([former.Name])
        );
        Task<WriteReply>? waiting = null;
        former.Scheduler.Post(() => waiting = former.Node!.Calls.Primary.WriteAsync(request));
        RunFor(Settling);
        Call(next, static node => node.WriteAsync(new Write("key", [3])));

        _network.HealLinks();
        RunFor(Settling);
        RequireTwoMasters();

        _pump.Require(
            waiting is { IsCompletedSuccessfully: true, Result.Outcome: WriteOutcome.Unknown },
            "a write that waited at a former primary did not end as unknown"
        );
    }

    /// <summary>
    /// Replaces a primary by the secondary, whose replies it still receives, at once or late. It gets strong reads and
    /// queries all the time. It may then be cut off, or paused. Its read lease must not answer a read that began after
    /// the first write of the new primary.
    /// </summary>
    public void RunReplacingPrimaryWithReadLease()
    {
        const string Key = SimQueryClients.KeyPrefix + "key";
        Call(Nodes[0], static node => node.WriteAsync(new Write(Key, [1])));
        RunFor(Settling);
        MasterView view = Storage.View!;
        SimNode former = GetNode(view.Primary.Name),
            next = GetNode(view.Other!.Name);
        _network.Separate(
            former.Name,
            Nodes.Select(static node => node.Name).Concat(RegistryNames).Except([former.Name, next.Name])
        );
        _network.SlowHost = former.Name;
        _network.SlowdownMilliseconds = _pump.Pick([(0, 1), (100, 180), (150, 300)]);
        var scheduler = new SimScheduler(_pump, "reader", 301);
        bool hasNewValue = false;
        int reads = 0;
        int queries = 0;
        Read();
        for (int i = 0; i < 30_000 && next.Node!.Role != NodeRole.Primary; i++)
        {
            RunFor(TimeSpan.FromMilliseconds(1));
        }

        if (_pump.Random.Next(2) == 0)
        {
            _network.Separate(former.Name, [next.Name]);
        }

        if (_pump.Random.Next(4) == 0)
        {
            former.Scheduler.Pause();
            _pump.Schedule(TimeSpan.FromMilliseconds(_pump.Random.Next(1000)), former.Scheduler.Resume);
        }

        scheduler.Post(async () => hasNewValue = (await next.Node!.WriteAsync(new Write(Key, [2, 2]))).IsAcknowledged);
        RunFor(Settling);
        _pump.Require(
            hasNewValue && reads > 0 && queries > 0,
            $"{reads} reads, {queries} queries; the next primary wrote: {hasNewValue}; {Storage.View}"
        );

        void Read()
        {
            scheduler.Post(ReadAsync);
            scheduler.Post(QueryAsync);
            _pump.Schedule(TimeSpan.FromMilliseconds(5), Read);
        }

        async Task ReadAsync()
        {
            bool isLater = hasNewValue;
            ReadResult read = await former.Node!.GetAsync(Key, new ReadOptions(IsStrong: true));
            reads += read.Outcome == ReadOutcome.Found ? 1 : 0;
            _pump.Require(
                !isLater || read.Entry is null || read.Entry.Value![0] == 2,
                "a strong read shows an overwritten value"
            );
        }

        async Task QueryAsync()
        {
            bool isLater = hasNewValue;
            string[] reply = await RedisClients.SendOnceAsync(former.Node!, [$"STRLEN {Key}"]);
            queries += reply is [":1"] ? 1 : 0;
            _pump.Require(!isLater || reply is not [":1"], "a query shows an overwritten value");
        }
    }
}
