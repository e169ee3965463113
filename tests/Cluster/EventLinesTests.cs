using Diststore.Connections;
using Diststore.Contracts;
using Diststore.Core.Nodes;
using Diststore.Grains;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Tests;

/// <summary>The sentences that operators read, from the lines that the nodes log.</summary>
public sealed class EventLinesTests : IDisposable
{
    private static readonly MasterId s_a = new("a", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId s_b = new("b", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterView s_both = new(3, Guid.NewGuid(), s_a, s_b, OtherInSync: true);

    private readonly EventLog _log = new("a", TimeProvider.System);
    private readonly ILoggerFactory _loggers;

    public EventLinesTests() => _loggers = LoggerFactory.Create(logging => logging.AddEvents(_log));

    public void Dispose() => _loggers.Dispose();

    [Fact]
    public void A_node_says_why_and_how_long()
    {
        ILogger node = _loggers.CreateLogger<Node>();
        node.TookOver("b", TimeSpan.FromMilliseconds(480));
        AssertLast("took-over", "a took over from b", "b stopped answering; writes waited up to 0.5 s");
        node.TookOver("b", TimeSpan.FromMinutes(3));
        AssertLast("took-over", "a took over from b", "b stopped answering; writes waited up to 3 min");
        node.Syncing(s_b, SyncKind.Full, default);
        AssertLast("sync", "a syncs from b", "it needs all data");
        node.InSync("b", TimeSpan.FromSeconds(90), 4210);
        AssertLast("in-sync", "a is in sync", "it received 4,210 entries in 90 s");
        node.Dropped(s_b, "it did not confirm the epoch", 4);
        AssertLast("out-of-sync", "b is no longer in sync", "it did not confirm the epoch");
        node.NotWhole(new LogPosition(4, 2), "entries are missing");
        AssertLast("not-whole", "The data of a is not whole", "entries are missing");
        node.Differs("b", new LogPosition(4, 2));
        AssertLast("differs", "The data of a differs from that of b", "both check theirs now");
        node.GivingUpStore("b", "entries are missing");
        AssertLast("store-given-up", "a starts again without its data", "that of b is whole");
        node.Relaying("b", "c");
        AssertLast("relay", "a does not reach the primary b", "it calls the primary through c");
        node.DroppingWrites(new LogPosition(4, 2), new LogPosition(4, 3), "b");
        AssertLast(
            "lost-writes", "a drops writes from 4-2 to 4-3, which may have been acknowledged",
            "the primary b lacks some or all; this is normal after a power loss, and a loss if its disk was restored");
        node.Repairing("2026", "a, b");
        AssertLast("disk", "a repairs its data with what the other nodes have", "no whole master is left");
        node.Repaired("2026");
        AssertLast("disk", "a has repaired its data", "nothing is missing");
        node.RepairedInPart("2026", "some writes whose keys are unknown");
        AssertLast("disk", "a has repaired a part of its data", "it lacks some writes whose keys are unknown");
        node.WritesRefused(5, "b", "no in-sync master is alive (b, c)");
        AssertLast("no-masters", "Writes are refused", "no in-sync master is alive (b, c)");
    }

    [Fact]
    public void The_registry_says_only_what_no_master_says()
    {
        var registry = new MasterRegistryLog(_loggers.CreateLogger<MasterRegistry>());
        registry.NewView(null, s_both, "the cluster had no masters");
        AssertLast("elected", "a is the primary", "the cluster had no masters");
        registry.NewView(s_both, s_both with { Epoch = 4, Other = null, OtherInSync = false }, "the secondary is lost");
        AssertLast("out-of-sync", "b is no longer in sync", "the secondary is lost");
        registry.NewView(s_both, s_both with { Epoch = 5, IsContested = true }, "c has other data");
        AssertLast("contested", "Writes are refused because of two histories", "c has other data");
        registry.NewView(s_both, s_both with { Epoch = 6, Primary = s_a with { IncarnationId = Guid.Empty } }, "the masters restarted");
        AssertLast("elected", "a is the primary", "the masters restarted");

        int before = _log.Latest(int.MaxValue).Length;
        registry.NewView(s_both, s_both with { Epoch = 7, Primary = s_b, Other = null, OtherInSync = false }, "the primary is lost");
        registry.NewView(s_both with { OtherInSync = false }, s_both with { Epoch = 8 }, "the learner is in sync");
        registry.NewView(s_both, s_both with { Epoch = 9, Other = null, OtherInSync = false }, MasterRegistry.DroppedByPrimary);
        Assert.Equal(before, _log.Latest(int.MaxValue).Length);
    }

    [Fact]
    public void Requests_of_operators_name_the_token()
    {
        AssertDraft("b is in maintenance for up to 10 min", "requested with the token ann", OperatorAction.Maintenance, "ann", TimeSpan.FromMinutes(10));
        AssertDraft("The maintenance of b has ended", "requested without a token", OperatorAction.Maintenance, null, TimeSpan.Zero);
        AssertDraft("b stepped down", "requested with the token ann", OperatorAction.StepDown, "ann", TimeSpan.Zero);
        AssertDraft("b sent a backup", "requested with the token ann", OperatorAction.Backup, "ann", TimeSpan.Zero);
    }

    // Some lines are in projects that the table does not reference.
    [Fact]
    public void The_categories_exist() => Assert.Equal(
        EventLines.Categories.Order(),
        new[]
        {
            typeof(MasterRegistry), typeof(Node), typeof(MembershipEvents), typeof(CallerFilter), typeof(ConnectionGuard), typeof(Storage.RocksStore),
            typeof(Hosting.NodeStore), typeof(Silo.NodeSupervisor), typeof(Hosting.NodeService),
        }.Select(static type => type.Name).Order());

    private static void AssertDraft(string text, string detail, OperatorAction action, string? token, TimeSpan duration)
    {
        EventDraft draft = EventLines.Of(new OperatorRequest(action, "b", token, duration));
        Assert.Equal((text, detail), (draft.Text, draft.Detail));
    }

    private void AssertLast(string kind, string text, string? detail)
    {
        EventPage all = _log.Read(Guid.Empty, 0);
        ClusterEvent last = _log.Read(all.Log, all.Through - 1).Events.Single();
        Assert.Equal((kind, text, detail), (last.Kind, last.Text, last.Detail));
    }
}
