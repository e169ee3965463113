using Diststore.Cluster.Registry;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <summary>Failover decisions: a view and rounds of ping replies give the next view.</summary>
public sealed class FailoverPolicyTests
{
    private static readonly Guid Timeline = Guid.NewGuid(),
        Fresh = new("00000007-0000-4000-8000-000000000000"),
        Cluster = Guid.NewGuid();
    private static readonly TimeSpan Tick = MasterRegistry.TickPeriod;
    private static readonly DateTimeOffset Clock = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);
    private static readonly MasterId A = Id("a"),
        B = Id("b"),
        C = Id("c"),
        D = Id("d");
    private static readonly MasterView Pair = new(5, Timeline, A, B, OtherInSync: true, ClusterIdentity: Cluster);
    private static readonly MasterView Single = new(5, Timeline, A, null, OtherInSync: false, ClusterIdentity: Cluster);
    private static readonly MasterView Learning = new(5, Timeline, A, B, OtherInSync: false, ClusterIdentity: Cluster);
    private static readonly RestartGrace RestartGrace = new(
        "b",
        B.StoreId,
        new LogPosition(5, 40),
        TimeSpan.FromSeconds(30)
    );
    private static readonly MasterView InGrace = new(
        5,
        Timeline,
        A,
        null,
        OtherInSync: false,
        RestartGrace: RestartGrace,
        ClusterIdentity: Cluster
    );
    private static readonly RegistrySettings NoGrace = new();

    /// <summary>
    /// The names of the cases. Each has a view, rounds of replies, and the expected next view with its reason.
    /// </summary>
    public static TheoryData<string> Names => [.. Cases.Keys];

    private static Dictionary<string, Case> Cases { get; } =
        new(StringComparer.Ordinal)
        {
            ["all is well"] = new(
                Pair,
                [
                    [Ping(A), Ping(B), Ping(C)],
                ],
                null
            ),
            ["no node replies at first"] = new(
                Pair,
                [
                    [],
                    [],
                ],
                null
            ),
            ["no node ever replies"] = new(
                Pair,
                [
                    [],
                    [],
                    [],
                    [],
                ],
                null
            ),
            ["missed pings alone remove no primary"] = new(Pair, Rounds(9, Ping(B), Ping(C)), null),
            ["the primary is gone, and the other misses a ping"] = new(
                Pair,
                Rounds(1, Ping(C)),
                null,
                Members: ["b", "c"]
            ),
            ["the primary has restarted"] = new(
                Pair,
                [
                    [Ping(A), Ping(B)],
                    [Ping(Anew(A)), Ping(B)],
                ],
                "6 b, learner a: the primary is lost"
            ),
            ["the primary has left the membership"] = new(
                Pair,
                [
                    [Ping(A), Ping(B)],
                    [Ping(B)],
                ],
                "6 b: the primary is lost",
                Members: ["b"]
            ),
            ["a registry starts, and the primary is no member"] = new(
                Pair,
                [
                    [Ping(B)],
                ],
                "6 b: the primary is lost",
                Members: ["b"]
            ),
            ["missed pings alone remove no secondary"] = new(Pair, Rounds(9, Ping(A), Ping(C)), null),
            ["the secondary is gone"] = new(
                Pair,
                Rounds(1, Ping(A), Ping(C)),
                "6 a, learner c: the secondary is lost",
                Members: ["a", "c"]
            ),
            ["the secondary is gone, and the primary misses a ping"] = new(
                Pair,
                Rounds(1, Ping(C)),
                null,
                Members: ["a", "c"]
            ),
            ["both are lost"] = new(
                Pair,
                [
                    [Ping(A), Ping(B), Ping(C)],
                    .. Rounds(4, Ping(C)),
                ],
                null
            ),
            ["both are back, the longer log becomes the primary"] = new(
                Pair,
                [
                    [
                        Ping(Anew(A)) with
                        {
                            Last = new LogPosition(5, 8),
                        },
                        Ping(Anew(B)) with
                        {
                            Last = new LogPosition(5, 9),
                        },
                    ],
                ],
                "1013 b, learner a: the masters restarted"
            ),
            ["one of both is back, the other is waited for"] = new(
                Pair,
                [
                    [Ping(Anew(B))],
                    .. Rounds(9, Ping(Anew(B))),
                ],
                null,
                Members: ["a", "b"]
            ),
            ["one of both is back, the other has been waited for"] = new(
                Pair,
                Rounds(11, Ping(Anew(B))),
                "1013 b: all masters had stopped, and only this one is back",
                Members: ["b"]
            ),
            ["one of both is back, and its log reaches the committed position"] = new(
                Pair,
                Rounds(11, Back(B, 5, 20)),
                "1013 b: all masters had stopped, and only this one is back",
                Members: ["b"],
                Committed: At(Timeline, 5, 20)
            ),
            ["one of both is back without committed writes"] = new(
                Pair,
                Rounds(30, Back(B, 5, 19)),
                null,
                Members: ["b"],
                Committed: At(Timeline, 5, 20)
            ),
            ["one of both is back with a longer log of an earlier epoch"] = new(
                Pair,
                Rounds(30, Back(B, 4, 90)),
                null,
                Members: ["b"],
                Committed: At(Timeline, 5, 20)
            ),
            ["one of both is back with data of another timeline"] = new(
                Pair,
                Rounds(30, Back(B, 9, 90) with { Timeline = Fresh }),
                null,
                Members: ["b"],
                Committed: At(Timeline, 5, 20)
            ),
            ["the committed position is of a former timeline"] = new(
                Pair,
                Rounds(11, Back(B, 5, 19)),
                "1013 b: all masters had stopped, and only this one is back",
                Members: ["b"],
                Committed: At(Fresh, 5, 20)
            ),
            ["both are back, and only one reaches the committed position"] = new(
                Pair,
                [
                    [Back(A, 5, 20), Back(B, 4, 90)],
                ],
                "1013 a, learner b: the masters restarted",
                Committed: At(Timeline, 5, 20)
            ),
            ["the primary is lost, and the secondary lacks committed writes"] = new(
                Pair,
                [
                    [Ping(A), Ping(B)],
                    .. Rounds(9, Ping(B) with { Last = new LogPosition(5, 19) }),
                ],
                null,
                Committed: At(Timeline, 5, 20)
            ),
            ["one is back under another name"] = new(
                Pair,
                [
                    [Ping(Anew(A, "z")), Ping(Anew(B))],
                ],
                "1013 b, learner z: the masters restarted",
                Members: ["b", "z"]
            ),
            ["both are lost, a learner does not follow"] = new(
                Learning,
                [
                    [Ping(A), Ping(B)],
                    .. Rounds(5, Ping(B)),
                ],
                null
            ),
            ["a second master is needed"] = new(
                Single,
                [
                    [Ping(A), Ping(B)],
                ],
                "6 a, learner b: a second master is needed"
            ),
            ["the node with the most keys becomes the learner"] = new(
                Single,
                [
                    [Ping(A), Ping(B) with { Keys = 3 }, Ping(C) with { Keys = 4 }],
                ],
                "6 a, learner c: a second master is needed"
            ),
            ["a node that stops does not become the learner"] = new(
                Single,
                [
                    [Ping(A), Ping(B) with { IsLeaving = true }],
                ],
                null
            ),
            ["a node that is not eligible does not become the learner"] = new(
                Single,
                [
                    [Ping(A), Small(B)],
                ],
                null
            ),
            ["a returned master, but it is not eligible"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1, fully: true), Holding(C) with { IsEligible = false }],
                ],
                null
            ),
            ["a master in restart grace is back, but not eligible"] = new(
                InGrace,
                [
                    [Ping(A), Small(Anew(B)), Ping(C)],
                ],
                "6 a, learner c: a second master is needed"
            ),
            ["both are back, and one is no longer eligible"] = new(
                Pair,
                [
                    [Small(Anew(A)), Ping(Anew(B))],
                ],
                "1013 b: the masters restarted"
            ),
            ["both are back, and the one that is no longer eligible has the longer log"] = new(
                Pair,
                [
                    [Back(A, 5, 8), Back(B, 5, 9) with { IsEligible = false }],
                ],
                "1013 b, learner a: the masters restarted"
            ),
            ["the only master is back, and no longer eligible"] = new(
                Single,
                [
                    [Small(Anew(A)), Ping(C)],
                ],
                "1013 a, learner c: the masters restarted"
            ),
            ["a learner is lost"] = new(
                Learning,
                [
                    [Ping(A), Ping(B), Ping(C)],
                    .. Rounds(3, Ping(A), Ping(C)),
                ],
                "6 a, learner c: a second master is needed"
            ),
            ["a learner makes progress"] = new(
                Learning,
                [.. Enumerable.Range(0, 30).Select(static i => new[] { Ping(A), Pulling(B, pages: i), Ping(C) })],
                null
            ),
            ["a learner stalls"] = new(
                Learning,
                Rounds(21, Ping(A), Pulling(B, pages: 7), Ping(C)),
                "6 a, learner c: a second master is needed"
            ),
            ["a learner stalls, and there is no other"] = new(
                Learning,
                Rounds(22, Ping(A), Pulling(B, pages: 7)),
                null
            ),
            ["a learner is fully synced, but is not added"] = new(
                Learning,
                [
                    .. Enumerable
                        .Range(0, 21)
                        .Select(static i =>
                            new[]
                            {
                                Ping(A),
                                Ping(B) with
                                {
                                    Learner = new LearnerReport(i, true, false, true),
                                },
                                Ping(C),
                            }
                        ),
                ],
                "6 a, learner c: a second master is needed"
            ),
            ["a learner stalls while the primary does not answer"] = new(
                Learning,
                [
                    .. Rounds(15, Ping(A), Pulling(B, pages: 7), Ping(C)),
                    .. Rounds(2, Pulling(B, pages: 7), Ping(C)),
                    .. Rounds(4, Ping(A), Pulling(B, pages: 7), Ping(C)),
                ],
                null
            ),
            ["a returned master replaces a learner in full sync"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1, fully: true), Holding(C)],
                ],
                "6 a, learner c: a returned master needs only changes, the learner a full sync"
            ),
            ["a returned master, but its changes are compacted"] = new(
                Learning,
                [
                    [Ping(A) with { CompactedThrough = 31 }, Pulling(B, 1, fully: true), Holding(C)],
                ],
                null
            ),
            ["a returned master, but it has stepped down"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1, fully: true), Holding(C) with { StepDownEpoch = 4 }],
                ],
                null
            ),
            ["a returned master, but its disk is low"] = new(
                Learning,
                [
                    [
                        Ping(A),
                        Pulling(B, 1, fully: true),
                        Holding(C) with
                        {
                            Disk = new(Space: DiskSpace.Low),
                            Details = new(LiveBytes: 1000),
                        },
                    ],
                ],
                null
            ),
            ["a returned master, but it does not reach the primary"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1, fully: true), Holding(C) with { Reached = [] }],
                ],
                null
            ),
            ["a returned master, but it stops"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1, fully: true), Holding(C) with { IsLeaving = true }],
                ],
                null
            ),
            ["a returned master, but of another timeline"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1, fully: true), Holding(C) with { Timeline = Fresh }],
                ],
                null
            ),
            ["an empty store, and nothing is compacted"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1, fully: true), Ping(C)],
                ],
                null
            ),
            ["a returned master is the primary itself, or the learner"] = new(
                Learning,
                [
                    [
                        Holding(A),
                        Holding(B) with
                        {
                            Learner = new LearnerReport(1, HasCaughtUp: false, IsFullSync: true, IsStreaming: false),
                        },
                        Ping(C),
                    ],
                ],
                null
            ),
            ["of two returned masters the one with more data"] = new(
                Learning,
                [
                    [
                        Ping(A),
                        Pulling(B, 1, fully: true),
                        Holding(C),
                        Holding(D) with
                        {
                            SyncPosition = new LogPosition(4, 31),
                        },
                    ],
                ],
                "6 a, learner d: a returned master needs only changes, the learner a full sync",
                Members: ["a", "b", "c", "d"]
            ),
            ["a returned master, but the learner receives batches already"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1) with { Learner = new LearnerReport(1, true, true, true) }, Holding(C)],
                ],
                null
            ),
            ["the learner needs only changes too"] = new(
                Learning,
                [
                    [Ping(A), Pulling(B, 1), Holding(C)],
                ],
                null
            ),
            ["a master is in restart grace"] = new(InGrace, Rounds(10, Ping(A), Ping(C)), null),
            ["a master in restart grace is still stopping"] = new(
                InGrace,
                [
                    [Ping(A), Ping(B) with { IsLeaving = true }],
                ],
                null
            ),
            ["a master in restart grace is back"] = new(
                InGrace,
                [
                    [Ping(A), Ping(Anew(B)), Ping(C)],
                ],
                "6 a, learner b: the stopped master is back"
            ),
            ["a master in restart grace is back with another store"] = new(
                InGrace,
                [
                    [Ping(A), Ping(Id("b"))],
                ],
                "6 a, learner b: a second master is needed"
            ),
            ["a restart grace has ended"] = new(
                InGrace,
                Rounds(61, Ping(A), Ping(C)),
                "6 a, learner c: a second master is needed"
            ),
            ["a restart grace has ended, and there is no other"] = new(
                InGrace,
                Rounds(61, Ping(A)),
                "6 a: the restart grace has ended"
            ),
            ["a restart grace, and the primary has compacted the changes"] = new(
                InGrace,
                [
                    [Ping(A) with { CompactedThrough = 41 }, Ping(C)],
                ],
                "6 a, learner c: a second master is needed"
            ),
            ["a restart grace, and the primary stops"] = new(
                InGrace,
                [
                    [Ping(A) with { IsLeaving = true }, Ping(C)],
                ],
                "6 a, learner c: a second master is needed"
            ),
            ["a restart grace, but two masters must be in sync"] = new(
                InGrace,
                [
                    [Ping(A), Ping(C)],
                ],
                "6 a, learner c: a second master is needed",
                Settings: new RegistrySettings(MinInSync: 2)
            ),
            ["a restart grace, and the primary has restarted"] = new(
                InGrace,
                [
                    [Ping(Anew(A)), Ping(C)],
                ],
                "1013 a, learner c: the masters restarted"
            ),
            ["a maintenance lasts"] = new(Maintained(B), Rounds(100, Ping(A), Ping(B)), null),
            ["a maintenance has ended"] = new(
                Maintained(B),
                Rounds(121, Ping(A), Ping(B)),
                "6 a + b: a maintenance has ended"
            ),
            ["a maintenance of a former master"] = new(
                Maintained(C),
                [
                    [Ping(A), Ping(B)],
                ],
                "6 a + b: a maintenance has ended"
            ),
            ["a view has a split brain"] = new(
                Pair with
                {
                    IsSplitBrain = true,
                },
                [
                    [Ping(A), Ping(B), Ping(C)],
                    .. Rounds(5, Ping(B), Ping(C)),
                ],
                null
            ),
            ["a master of another timeline answers"] = new(
                Pair,
                [
                    [
                        Ping(A),
                        Ping(B),
                        Ping(C) with
                        {
                            View = Single with { Epoch = 9, Timeline = Fresh, Primary = C },
                            HighestEpoch = 9,
                        },
                    ],
                ],
                "11009 a + b, split brain: c was in sync"
            ),
        };

    [Theory]
    [MemberData(nameof(Names))]
    public void Decides_case(string name)
    {
        Case one = Cases[name];
        FailureDetector detector = FailureDetector.None;
        ViewChange? change = null;
        TimeSpan now = default;
        foreach (PingReply[] round in one.Rounds)
        {
            Assert.Null(change); // no change before the last round
            now += Tick;
            string[] members = one.Members ?? ["a", "b", "c"];
            detector = Seen(detector, new StoredView(one.View, null, one.Committed), now.TotalSeconds, round, members);
            (change, detector, _) = FailoverPolicy.Decide(one.View, detector, one.Settings ?? NoGrace, Fresh);
        }

        Assert.Equal(one.Next, change is null ? null : Text(change, one.Next));
    }

    [Fact]
    public void Positions_of_live_nodes_count_from_the_next_pings_on()
    {
        // The cache of c ends at 5-20. The log of b was read in the same round, so it may have been longer a moment
        // later.
        PingReply cacheNode = Ping(C) with { View = Pair, Committed = new LogPosition(5, 20) };
        FailureDetector detector = Seen(
            FailureDetector.None,
            Pair,
            1,
            Ping(Anew(A)) with
            {
                Timeline = Guid.Empty,
            },
            Back(B, 5, 17),
            cacheNode
        );
        Assert.Equal("b", FailoverPolicy.Decide(Pair, detector, NoGrace, Fresh).Change!.Next.Primary.Name);

        for (int second = 2; second < 9; second++)
        {
            detector = Seen(detector, Pair, second, Back(B, 5, 17));
        }

        FailoverDecision decision = FailoverPolicy.Decide(Pair, detector, NoGrace, Fresh);
        Assert.Null(decision.Change);
        Assert.Equal(new OlderStore("b", new LogPosition(5, 17), new LogPosition(5, 20), Missing: "a"), decision.Older);
        Assert.Equal(
            "the data of b ends at 5-17, but writes up to 5-20 were acknowledged; start a, which may have the rest, "
                + "or accept the loss with 'diststore force-election b'",
            $"{decision.Older}"
        );

        FailureDetector withFormerMaster = Seen(detector, Pair, 9, Back(B, 5, 17), Back(C, 5, 19));
        Assert.EndsWith(
            "c has later writes, so start a, which may have the rest, or run 'diststore force-election c', "
                + "which shows any loss",
            $"{FailoverPolicy.Decide(Pair, withFormerMaster, NoGrace, Fresh).Older}",
            StringComparison.Ordinal
        );

        detector = Seen(detector, Pair, 9, Back(A, 5, 20), Back(B, 5, 17));
        Assert.Equal("a", FailoverPolicy.Decide(Pair, detector, NoGrace, Fresh).Change!.Next.Primary.Name);
    }

    [Fact]
    public void Replies_move_the_committed_position_only_forward()
    {
        CommittedLog stored = At(Timeline, 5, 20);
        DateTimeOffset later = Clock.AddSeconds(1);
        Assert.Equal(stored, CommittedLog.AfterPings(stored, Timeline, [], later));
        Assert.Equal(
            stored,
            CommittedLog.AfterPings(stored, Timeline, [Reports(Pair, 5, 20), Reports(Pair, 4, 90)], later)
        );
        Assert.Equal(
            stored,
            CommittedLog.AfterPings(stored, Timeline, [Reports(Pair with { Timeline = Fresh }, 7, 90)], later)
        );
        Assert.Equal(
            At(Timeline, 5, 21) with
            {
                At = later,
            },
            CommittedLog.AfterPings(stored, Timeline, [Reports(Pair, 5, 21), Reports(Pair, 5, 20)], later)
        );

        // A new timeline replaces the former position with its first write.
        Assert.Equal(
            stored,
            CommittedLog.AfterPings(stored, Fresh, [Reports(Pair with { Timeline = Fresh }, 0, 0)], later)
        );
        Assert.Equal(
            At(Fresh, 1, 1),
            CommittedLog.AfterPings(stored, Fresh, [Reports(Pair with { Timeline = Fresh }, 1, 1)], Clock)
        );

        static PingReply Reports(MasterView view, long epoch, long sequence) =>
            Ping(C) with
            {
                View = view,
                Committed = new LogPosition(epoch, sequence),
            };
    }

    [Fact]
    public void A_dropped_learner_is_eligible_again_after_a_while()
    {
        FailureDetector detector = Seen(
            FailureDetector.None.WithBackOff(B, TimeSpan.FromSeconds(1)),
            Single,
            2.9,
            Ping(A),
            Ping(B)
        );
        Assert.Null(FailoverPolicy.Decide(Single, detector, NoGrace, Fresh).Change);
        detector = Seen(detector, Single, 3.1, Ping(A), Ping(B));
        Assert.Equal(B, FailoverPolicy.Decide(Single, detector, NoGrace, Fresh).Change!.Next.Other);
    }

    [Fact]
    public void A_returned_master_that_needs_a_full_sync_is_dropped()
    {
        PingReply[] round = [Ping(A), Pulling(B, 1, fully: true), Holding(C)];
        FailoverDecision first = FailoverPolicy.Decide(
            Learning,
            Seen(FailureDetector.None, Learning, 0.5, round),
            NoGrace,
            Fresh
        );
        MasterView next = first.Change!.Next;
        Assert.Equal(C, first.Detector.ReturnedMaster);

        // The primary requests a full sync nevertheless.
        FailoverDecision second = FailoverPolicy.Decide(
            next,
            Seen(first.Detector, next, 1, Ping(A), Ping(B), Pulling(C, 1, fully: true)),
            NoGrace,
            Fresh
        );
        Assert.Equal(B, second.Change!.Next.Other);
        Assert.Null(second.Detector.ReturnedMaster);
    }

    [Theory]
    [InlineData(0, 0, null)] // no maintenance, no grace
    [InlineData(10, 0, 10)]
    [InlineData(0, 60, 59)]
    [InlineData(90, 60, 90)]
    public void A_restart_grace_lasts_for_the_longer_of_its_setting_and_maintenance(
        int grace,
        int maintained,
        int? expected
    )
    {
        MasterView view = maintained == 0 ? Pair : Maintained(B);
        FailureDetector detector = Seen(
            Seen(FailureDetector.None, view, 1, Ping(A), Ping(B)),
            view,
            2,
            Ping(A),
            Ping(B) with
            {
                Applied = new LogPosition(5, 40),
            }
        );
        RestartGrace? restartGrace = FailoverPolicy.CreateRestartGraceIfPossible(
            view,
            B,
            detector,
            new RegistrySettings(RestartGrace: TimeSpan.FromSeconds(grace))
        );
        Assert.Equal(
            expected is { } seconds ? RestartGrace with { Duration = TimeSpan.FromSeconds(seconds) } : null,
            restartGrace
        );
    }

    [Fact]
    public void A_dropped_learner_replaces_no_other()
    {
        PingReply[] round = [Ping(A), Pulling(B, 1, fully: true), Holding(C)];
        FailureDetector detector = Seen(
            FailureDetector.None.WithBackOff(C, TimeSpan.FromSeconds(1)),
            Learning,
            1.5,
            round
        );
        Assert.Null(FailoverPolicy.Decide(Learning, detector, NoGrace, Fresh).Change);
        Assert.Equal(
            C,
            FailoverPolicy.Decide(Learning, Seen(detector, Learning, 3.5, round), NoGrace, Fresh).Change!.Next.Other
        );
    }

    [Fact]
    public void Only_a_master_in_sync_gets_a_restart_grace()
    {
        var settings = new RegistrySettings(RestartGrace: TimeSpan.FromSeconds(10));
        Assert.NotNull(PlaceOf(Pair, B, B, settings));
        Assert.Null(PlaceOf(Learning, B, B, settings));
        Assert.Null(PlaceOf(Pair, B, Anew(B), settings)); // it has restarted already
        Assert.Null(PlaceOf(Pair, B, B, settings with { MinInSync = 2 }));
        Assert.Null(
            FailoverPolicy.CreateRestartGraceIfPossible(
                Pair,
                B,
                Seen(FailureDetector.None, Pair, 1, Ping(Anew(A)), Ping(B)),
                settings
            )
        );

        static RestartGrace? PlaceOf(MasterView view, MasterId master, MasterId answers, RegistrySettings settings) =>
            FailoverPolicy.CreateRestartGraceIfPossible(
                view,
                master,
                Seen(FailureDetector.None, view, 1, Ping(A), Ping(answers)),
                settings
            );
    }

    [Fact]
    public void A_node_in_restart_grace_counts_as_a_master()
    {
        Assert.True(FailoverPolicy.IsMasterOrInGrace(InGrace, B.StoreId));
        Assert.False(FailoverPolicy.IsMasterOrInGrace(InGrace, C.StoreId));
    }

    private static FailureDetector Seen(
        FailureDetector before,
        MasterView view,
        double seconds,
        params PingReply[] answers
    ) => Seen(before, new StoredView(view, null), seconds, answers, ["a", "b", "c"]);

    private static FailureDetector Seen(
        FailureDetector before,
        StoredView stored,
        double seconds,
        PingReply[] answers,
        string[] members
    ) =>
        before.After(
            stored,
            answers.ToDictionary(static ping => ping.Id.Name, StringComparer.Ordinal),
            members,
            TimeSpan.FromSeconds(seconds),
            Clock
        );

    private static string Text(ViewChange change, string? expected)
    {
        MasterView next = change.Next;
        string other = next switch
        {
            { Other: null } => "",
            { OtherInSync: true } => $" + {next.Other.Name}",
            _ => $", learner {next.Other.Name}",
        };
        string text =
            $"{next.Epoch} {next.Primary.Name}{other}{(next.IsSplitBrain ? ", split brain" : "")}{(next.RestartGrace is null ? "" : ", restart grace")}"
            + $"{(next.Timeline == Fresh ? " of another timeline" : "")}: {change.Reason}";
        return expected is not null && next.IsSplitBrain && text.StartsWith(expected, StringComparison.Ordinal)
            ? expected
            : text;
    }

    private static PingReply[][] Rounds(int times, params PingReply[] answers) =>
        [.. Enumerable.Range(0, times).Select(_ => answers.ToArray())];

    private static MasterId Id(string name) => new(name, Guid.NewGuid(), Guid.NewGuid());

    private static MasterId Anew(MasterId id, string? name = null) =>
        id with
        {
            Name = name ?? id.Name,
            IncarnationId = Guid.NewGuid(),
        };

    private static MasterView Maintained(MasterId master) =>
        Pair with
        {
            Maintenance = new Maintenance(master.StoreId, TimeSpan.FromSeconds(60)),
        };

    private static PingReply Ping(MasterId id) =>
        new(id, null, 5, default, default, 0, false, null, NodeRole.Cache, Timeline: Timeline);

    private static PingReply Back(MasterId id, long epoch, long sequence) =>
        Ping(Anew(id)) with
        {
            Last = new LogPosition(epoch, sequence),
        };

    private static CommittedLog At(Guid timeline, long epoch, long sequence) =>
        new(timeline, new LogPosition(epoch, sequence), Clock);

    private static PingReply Pulling(MasterId id, int pages, bool fully = false) =>
        Ping(id) with
        {
            Learner = new LearnerReport(pages, HasCaughtUp: false, IsFullSync: fully, IsStreaming: false),
        };

    // Its store misses only the changes after sequence 30.
    private static PingReply Small(MasterId id) => Ping(id) with { IsEligible = false };

    private static PingReply Holding(MasterId id) =>
        Ping(id) with
        {
            SyncPosition = new LogPosition(4, 30),
            Reached = [A],
        };

    private sealed record Case(
        MasterView View,
        PingReply[][] Rounds,
        string? Next,
        string[]? Members = null,
        RegistrySettings? Settings = null,
        CommittedLog? Committed = null
    );
}
