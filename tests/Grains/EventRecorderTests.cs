using Diststore.Cluster.Registry;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Grains.Events;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Grains.Tests;

/// <summary>The sentences that operators read.</summary>
public sealed class EventRecorderTests
{
    private const string Rule = "only a master in sync can become the primary, and a was in sync";

    private static readonly MasterId A = new("a", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId B = new("b", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterView Both = new(3, Guid.NewGuid(), A, B, OtherInSync: true);

    private readonly EventLog _log = new("a", TimeProvider.System);

    [Fact]
    public void A_node_says_why_and_how_long()
    {
        EventRecorder node = _log.Recorder;
        node.TookOver("b", TimeSpan.FromMilliseconds(480));
        AssertLast("took-over", "a took over from b", $"b stopped answering; the takeover took up to 0.5 s; {Rule}");
        node.TookOver("b", TimeSpan.FromMinutes(3));
        AssertLast("took-over", "a took over from b", $"b stopped answering; the takeover took up to 3 min; {Rule}");
        node.ReceivedRole("b");
        AssertLast("handed-over", "b handed the primary role to a", Rule);
        node.Syncing("b", SyncKind.Full);
        AssertLast("sync", "a syncs from b", "it needs all data");
        node.InSync(4210, TimeSpan.FromSeconds(90));
        AssertLast("in-sync", "a is in sync", "it received 4,210 entries in 90 s");
        node.OutOfSync("b", "it did not confirm the epoch", 4);
        AssertLast("out-of-sync", "b is no longer in sync", "it did not confirm the epoch");
        node.NotIntact("entries are missing");
        AssertLast("not-whole", "The data of a is not intact", "entries are missing");
        node.Differs("b");
        AssertLast("differs", "The data of a differs from that of b", "both check theirs now");
        node.GivingUpStore("b");
        AssertLast("store-given-up", "a starts again without its data", "that of b is intact");
        node.Relaying("b", "c");
        AssertLast("relay", "a does not reach the primary b", "it calls the primary through c");
        node.DroppingWrites(new LogPosition(4, 2), new LogPosition(4, 3), "b");
        AssertLast(
            "lost-writes",
            "a drops writes from 4-2 to 4-3, which may have been acknowledged",
            "the primary b lacks some or all; this is normal after a power loss, and a loss if its disk was restored"
        );
        node.Repairing();
        AssertLast("disk", "a repairs its data with what the other nodes have", "no intact master is left");
        node.Repaired();
        AssertLast("disk", "a has repaired its data", "nothing is missing");
        node.RepairedInPart("some writes whose keys are unknown");
        AssertLast("disk", "a has repaired a part of its data", "it lacks some writes whose keys are unknown");
        node.WritesRefused(5, "b", "no in-sync master is alive (b, c)");
        AssertLast("no-masters", "Writes are refused", "no in-sync master is alive (b, c)");
        node.MasterReturned(5, "c");
        AssertLast("no-masters", "A master answers again", null);
    }

    [Fact]
    public void The_registry_says_only_what_no_master_says()
    {
        EventRecorder registry = _log.Recorder;
        registry.NewView(null, Both, "the cluster had no masters");
        AssertLast("elected", "a is the primary", "the cluster had no masters");
        registry.NewView(Both, Both with { Epoch = 4, Other = null, OtherInSync = false }, "the secondary is lost");
        AssertLast("out-of-sync", "b is no longer in sync", "the secondary is lost");
        registry.NewView(Both, Both with { Epoch = 5, IsSplitBrain = true }, "c has other data");
        AssertLast("split-brain", "Writes are refused because of two timelines", "c has other data");
        registry.NewView(
            Both,
            Both with
            {
                Epoch = 6,
                Primary = A with { IncarnationId = Guid.Empty },
            },
            "the masters restarted"
        );
        AssertLast("elected", "a is the primary", $"the masters restarted; {Rule}");

        int before = _log.Latest(int.MaxValue).Length;
        registry.NewView(
            Both,
            Both with
            {
                Epoch = 7,
                Primary = B,
                Other = null,
                OtherInSync = false,
            },
            "the primary is lost"
        );
        registry.NewView(Both with { OtherInSync = false }, Both with { Epoch = 8 }, "the learner is in sync");
        MasterView alone = Both with { Epoch = 9, Other = null, OtherInSync = false };
        new MasterRegistryLog(NullLogger.Instance, registry).NewView(Both, new ViewChange(alone, "", HasEvent: false));
        Assert.Equal(before, _log.Latest(int.MaxValue).Length);
    }

    [Fact]
    public void Requests_of_operators_name_the_token()
    {
        AssertRequest(
            "b is in maintenance for up to 10 min",
            "requested with the access token ann",
            OperatorAction.Maintenance,
            "ann",
            TimeSpan.FromMinutes(10)
        );
        AssertRequest(
            "The maintenance of b has ended",
            "requested without an access token",
            OperatorAction.Maintenance,
            null,
            TimeSpan.Zero
        );
        AssertRequest(
            "b stepped down",
            "requested with the access token ann",
            OperatorAction.StepDown,
            "ann",
            TimeSpan.Zero
        );
        AssertRequest(
            "A backup was stored",
            "requested with the access token ann",
            OperatorAction.Backup,
            "ann",
            TimeSpan.Zero
        );
    }

    private void AssertRequest(string text, string detail, OperatorAction action, string? token, TimeSpan duration)
    {
        _log.Recorder.Requested(new OperatorRequest(action, "b", token, duration));
        Assert.Equal((text, detail), (Last().Text, Last().Detail));
    }

    private void AssertLast(string kind, string text, string? detail)
    {
        ClusterEvent last = Last();
        Assert.Equal((kind, text, detail), (last.Kind, last.Text, last.Detail));
    }

    private ClusterEvent Last()
    {
        EventPage all = _log.Read(Guid.Empty, 0);
        return _log.Read(all.Log, all.Through - 1).Events.Single();
    }
}
