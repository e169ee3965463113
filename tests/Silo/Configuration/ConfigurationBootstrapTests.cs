using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Configuration;
using static Diststore.Silo.Tests.Configuration.Tokens;

namespace Diststore.Silo.Tests.Configuration;

/// <summary>The functions that decide which saved copies of the configuration count.</summary>
public sealed class ConfigurationBootstrapTests
{
    private static readonly ClusterConfiguration Founded = ClusterConfiguration.Empty.Apply(FileWith("admin", "old"));
    private static readonly ClusterConfiguration WithShop = Founded.Apply(Create("shop"));

    [Fact]
    public void A_surviving_copy_overrules_a_second_founding()
    {
        ClusterConfiguration own = At(WithShop.Apply(Revoke("old")), generation: 1, number: 5);
        ClusterConfiguration repaired = ConfigurationBootstrap.Reconcile(At(Founded, generation: 2, number: 0), own);

        Assert.Equal(["admin", "shop"], repaired.Names());
        Assert.Equal(new ConfigurationVersion(Generation: 2, Number: 6), repaired.Version);
        Assert.Same(repaired, ConfigurationBootstrap.Reconcile(repaired, own));
        Assert.Same(repaired, ConfigurationBootstrap.Reconcile(repaired, repaired with { }));
    }

    [Fact]
    public void A_copy_that_was_never_changed_overrules_a_second_founding_only_if_it_differs()
    {
        ClusterConfiguration again = At(Founded, generation: 2, number: 0);
        Assert.Contains(
            "shop",
            ConfigurationBootstrap.Reconcile(again, At(WithShop, generation: 1, number: 0)).Names()
        );
        Assert.Same(again, ConfigurationBootstrap.Reconcile(again, At(Founded, generation: 1, number: 0)));
    }

    [Fact]
    public void An_open_copy_never_opens_a_cluster()
    {
        ClusterConfiguration stored = At(Founded, generation: 1, number: 0);
        Assert.Same(
            stored,
            ConfigurationBootstrap.Reconcile(stored, At(ClusterConfiguration.Empty, generation: 1, number: 9))
        );
    }

    [Theory]
    [InlineData(5, 7)]
    [InlineData(7, 5)]
    public void The_revocations_of_both_sides_count_even_for_tokens_that_the_other_never_had(long stored, long own)
    {
        ClusterConfiguration united = ConfigurationBootstrap.Reconcile(
            At(Founded.Apply(Revoke("one")), generation: 1, stored),
            At(Founded.Apply(Revoke("other")), generation: 1, own)
        );
        Assert.Contains(Named("one").Id, united.Revoked);
        Assert.Contains(Named("other").Id, united.Revoked);
    }

    [Fact]
    public void A_write_back_does_not_beat_a_later_change_that_only_a_third_node_has()
    {
        ClusterConfiguration stored = At(Founded, generation: 1, number: 20);
        stored = ConfigurationBootstrap.Reconcile(stored, At(Founded.Apply(Revoke("old")), generation: 1, number: 10));
        stored = ConfigurationBootstrap.Reconcile(stored, At(WithShop, generation: 1, number: 30));
        Assert.Equal(["admin", "shop"], stored.Names());
    }

    [Fact]
    public void A_member_that_was_down_writes_nothing_back_even_if_the_voters_have_dropped_its_oldest_revocations()
    {
        string[] ids = [.. Enumerable.Range(0, ClusterConfiguration.MaxRevoked + 1).Select(static i => $"{i:x8}")];
        ClusterConfiguration stored = At(WithShop with { Revoked = ids[1..] }, generation: 1, number: 9);
        ClusterConfiguration own = At(Founded with { Revoked = ids[..^1] }, generation: 1, number: 8);
        Assert.Same(stored, ConfigurationBootstrap.Reconcile(stored, own));
    }

    [Theory]
    [InlineData("a,b,c", 2, "admin", true)]
    [InlineData("s,t,u", 2, "admin", true)] // all addresses have changed
    [InlineData("", 2, "admin", true)] // saved by an earlier release
    [InlineData("a,t,u", 1, "admin", true)] // before the voters were lost
    [InlineData("a,b,c", 1, "other", false)] // a former cluster on the same machines
    [InlineData("s,t,u", 1, "admin", false)]
    [InlineData("s,t,u", 3, "admin", false)]
    [InlineData("", 3, "admin", false)]
    public void A_copy_counts_with_the_generation_or_with_a_founder_and_a_token(
        string join,
        long generation,
        string token,
        bool counts
    )
    {
        ClusterConfiguration copy = At(ClusterConfiguration.Empty.Apply(FileWith(token)), generation, number: 9);
        var saved = new SavedConfiguration(copy, Origin(join));
        ClusterConfiguration stored = At(Founded, generation: 2, number: 0);

        Assert.Equal(counts, ConfigurationBootstrap.IsOfCluster(saved, stored, ["a", "b"]));
        Assert.False(
            ConfigurationBootstrap.IsOfCluster(saved with { Origin = Origin(join, isStandalone: true) }, stored, ["a"])
        );
    }

    [Theory]
    [InlineData("", true)]
    [InlineData("a,b,c", true)]
    [InlineData("s,t,u", false)]
    public void A_founding_stops_at_a_copy_of_another_origin_unless_it_is_equal(string join, bool isStandalone)
    {
        FoundingOffer member = Offer("a", At(WithShop, generation: 1, number: 5), Origin("a,b,c"));
        FoundingOffer stranger = Offer("b", At(Founded, generation: 2, number: 9), Origin(join, isStandalone));

        string reason = Assert
            .Throws<ConfigurationException>(() => ConfigurationBootstrap.Decide([member, stranger]))
            .Message;
        Assert.Contains("/a/file at a, /b/file at b", reason);
        FoundingOffer equal = stranger with { Saved = At(WithShop, generation: 2, number: 9) };
        Assert.Contains("shop", ConfigurationBootstrap.Decide([member, equal]).Names());
    }

    [Fact]
    public void A_founding_does_not_stop_at_the_outdated_copy_of_a_member_or_at_an_open_trial()
    {
        ClusterConfiguration first = ConfigurationBootstrap.Decide([
            Offer("a", At(Founded, generation: 1, number: 5), Origin("a,b,c")),
            Offer("b", At(WithShop, generation: 2, number: 7), Origin("b")),
            Offer("c", At(ClusterConfiguration.Empty, generation: 3, number: 9), Origin("", isStandalone: true)),
        ]);
        Assert.Contains("shop", first.Names());
    }

    private static ClusterConfiguration At(ClusterConfiguration configuration, long generation, long number) =>
        configuration with
        {
            Version = new(generation, number),
        };

    private static CopyOrigin Origin(string join, bool isStandalone = false) =>
        new(join.Split(',', StringSplitOptions.RemoveEmptyEntries), isStandalone);

    private static FoundingOffer Offer(string node, ClusterConfiguration saved, CopyOrigin origin) =>
        new(node, RequiresTokens: true, FileWith("admin", "old"), saved, origin, $"/{node}/file");
}
