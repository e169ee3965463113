using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common.Redis;

namespace Diststore.Simulation.Scenarios;

/// <summary>While a flush goes by pages, no node and no gateway shows the keys that it has not reached yet.</summary>
public sealed class PendingFlushTests
{
    private const string Flushed = "cache/old";
    private const string Later = "cache/new";
    private const string Spared = "other";

    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(8);
    private static readonly ReadOptions Strong = new(IsStrong: true);

    private readonly SimCluster _cluster = new(seed: 7, new SimOptions { AreClocksRight = true, AllowsOneDisk = true });

    public PendingFlushTests()
    {
        Put(Flushed);
        Put(Spared);
        _cluster.Gateway.Start();
        _cluster.RunFor(SettlingTime);
        AssertAllShow(Flushed, Spared); // fills the caches
    }

    private SimNode Primary => _cluster.Masters[0];

    [Fact]
    public void Copies_and_stores_lose_the_keys_within_the_staleness_bound()
    {
        BeginFlush();
        _cluster.RunFor(SimCluster.MaxStaleness);
        AssertAllShow(Spared);

        Put(Later);
        _cluster.RunFor(SimCluster.MaxStaleness);
        AssertAllShow(Later, Spared);
    }

    [Fact]
    public void The_keys_stay_gone_at_a_new_primary_and_at_a_new_secondary()
    {
        BeginFlush();
        _cluster.Kill(Primary, TimeSpan.FromHours(1));
        _cluster.RunFor(2 * SettlingTime);

        _cluster.RequireTwoMasters();
        AssertAllShow(Spared);
    }

    [Fact]
    public void The_keys_stay_gone_at_a_master_that_has_missed_the_beginning()
    {
        SimNode secondary = _cluster.Masters[1];
        SimNode[] others = [.. _cluster.Nodes.Except(_cluster.Masters)];
        Array.ForEach(others, node => _cluster.Kill(node, TimeSpan.FromHours(1)));
        _cluster.Kill(secondary, SettlingTime / 2);
        _cluster.RunFor(SettlingTime / 4);

        BeginFlush();
        _cluster.RunFor(2 * SettlingTime);

        Assert.Same(secondary, _cluster.Masters[1]);
        AssertAllShow(Spared);
    }

    [Theory]
    [InlineData("")]
    [InlineData("cache/")]
    public void A_new_watcher_gets_no_old_value(string prefix)
    {
        BeginFlush();
        var query = new ChangesQuery(ResumeToken.Start, TimeSpan.Zero, ChangeFilter.OfPrefix(prefix));

        ChangesResult page = _cluster.Call(Primary, node => node.ReadChangesAsync(query)).Value!;

        Assert.True(page.Entries.Single(static entry => entry.Key == Flushed).IsTombstone);
    }

    private void BeginFlush()
    {
        WriteResult result = _cluster.Call(Primary, static node => node.WriteAsync(new HeldFlush("cache/").Request));
        Assert.Equal(WriteOutcome.Done, result.Outcome);
    }

    private void Put(string key) =>
        Assert.True(_cluster.Call(_cluster.Nodes[0], node => node.WriteAsync(new Write(key, [1]))).IsAcknowledged);

    private void AssertAllShow(params string[] expected)
    {
        List<(string Way, string Keys)> shown = [];
        foreach (SimNode node in _cluster.Nodes.Where(static node => node.IsUp))
        {
            shown.AddRange(ReadAt(node, options: default));
            shown.AddRange(ReadAt(node, Strong));
            string[] held = _cluster
                .Call(node, static one => one.NamedNodeEntries.GetKeysAsync(null, null))
                .Value!.Keys;
            shown.Add(($"the keys of {node.Name}", string.Join(' ', held)));
        }

        SimGateway gateway = _cluster.Gateway;
        shown.Add(("a get at the gateway", Get(key => _cluster.Call("gateway", () => gateway.GetAsync(key, default)))));
        ListResult page = _cluster.Call("gateway", () => gateway.ListAsync(new ListQuery("", null, 10))).Value!;
        shown.Add(("a listing at the gateway", Join(page)));

        Assert.DoesNotContain(shown, one => one.Keys != string.Join(' ', expected));
    }

    private IEnumerable<(string Way, string Keys)> ReadAt(SimNode at, ReadOptions options)
    {
        string way = $"at {at.Name}, strong: {options.IsStrong}";
        yield return ($"a get {way}", Get(key => _cluster.Call(at, node => node.GetAsync(key, options))));

        var request = new MultiGetRequest([Later, Flushed, Spared], options);
        IEnumerable<Entry> entries = _cluster.Call(at, node => node.ReadManyAsync(request)).Entries.OfType<Entry>();
        yield return ($"a multi-get {way}", string.Join(' ', entries.Select(static entry => entry.Key)));

        var query = new ListQuery("", After: null, Limit: 10, options.IsStrong);
        ListResult page = _cluster.Call(at, node => node.ListAsync(query)).Value!;
        yield return ($"a listing {way}", Join(page));

        ListResult count = _cluster.Call(at, node => node.ListAsync(query with { Fields = ListFields.Count })).Value!;
        Assert.Equal(page.Keys.Length, count.Count);
    }

    private static string Get(Func<string, ReadResult> read) =>
        string.Join(' ', ((string[])[Later, Flushed, Spared]).Where(key => read(key).Outcome != ReadOutcome.NotFound));

    private static string Join(ListResult page) => string.Join(' ', page.Keys.Select(static key => key.Key));
}
