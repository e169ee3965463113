using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Gateway;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.Gateway;

public sealed class MembershipWatcherTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    [Fact]
    public async Task Several_nodes_are_polled_and_the_first_reply_ends_the_calls_to_a_dead_node()
    {
        var nodes = new FakeNodes("a", "b", "c", "d");
        var polled = new Dictionary<string, TaskCompletionSource<MemberList>>();
        foreach (string name in new[] { "a", "b", "c", "d" })
        {
            polled[name] = new TaskCompletionSource<MemberList>();
            nodes[name].Answer = (method, args) =>
            {
                if (method != "WaitForMembersAsync")
                {
                    return null;
                }

                return (long)args[0]! == 1 ? polled[name].Task : new TaskCompletionSource<MemberList>().Task;
            };
        }

        using var stop = new CancellationTokenSource();
        Task watching = new MembershipWatcher(
            nodes.Pool,
            () => "",
            nodes.Time,
            NullLogger<MembershipWatcher>.Instance
        ).RunAsync(Silent(), stop.Token);
        string[] polls = [.. nodes.Calls];
        Assert.Equal(MembershipWatcher.MaxPolls, polls.Length);
        Assert.Equal(MembershipWatcher.MaxPolls, polls.Distinct().Count());

        Task<WriteResult> write = nodes.Store.PutLocalAsync("a", "key", [1], null).AsTask();
        polled["b"]
            .SetResult(
                new MemberList(
                    2,
                    [.. new[] { "b", "c", "d" }.Select(static name => new Member(name, "life of " + name, false))]
                )
            );
        Assert.Equal(WriteOutcome.Unknown, (await write.WaitAsync(Deadline)).Outcome);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => watching.WaitAsync(Deadline));
    }

    // Orleans routes the calls to a node through one silo, which may be cut off from that node.
    [Theory]
    [InlineData("a")]
    [InlineData("e")]
    public async Task A_node_that_did_not_reply_gets_no_requests_until_it_replies_to_a_poll(string name)
    {
        string[] names = ["a", "b", "c", "d", "e"];
        var nodes = new FakeNodes(names);
        ClusterNode silent = nodes.Pool.Named(name)!;
        nodes[name].Answer = static (_, _) => new TimeoutException();
        nodes.Pool.Eject(silent);
        using var stop = new CancellationTokenSource();
        Task watching = new MembershipWatcher(
            nodes.Pool,
            () => "",
            nodes.Time,
            NullLogger<MembershipWatcher>.Instance
        ).RunAsync(Silent(), stop.Token);

        Assert.True(silent.IsEjected(long.MaxValue), "the ejection ends without a reply");

        var members = new MemberList(1, []);
        nodes[name].Answer = (_, arguments) => (TimeSpan)arguments[1]! == TimeSpan.Zero ? members : null;
        await nodes.Time.FireAsync(MembershipWatcher.ProbePause);
        await Eventually.TrueAsync(() => !silent.IsEjected(long.MaxValue));
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => watching.WaitAsync(Deadline));
    }

    [Fact]
    public async Task A_node_that_has_lost_the_primary_gets_no_requests_while_another_one_reaches_it()
    {
        var nodes = new FakeNodes("a", "b");
        var reaches = new MemberList(1, [], Availability.Joined);
        var lost = new MemberList(1, [], Availability.Joined with { HasLostPrimary = true });
        nodes.Pool.Update(reaches);
        nodes["b"].Answer = (method, _) =>
            method == "WriteAsync" ? new WriteResult(WriteOutcome.Unavailable, default, "b") : null;
        await nodes.Store.WriteAsync(Transaction.Of(new Write("key", [1])));
        Assert.All(Enumerable.Range(0, 4), _ => Assert.Equal("a", nodes.Pool.Next()!.Name));

        Assert.False(nodes.Pool.Update(lost));
        Assert.False(nodes.Store.HasLostPrimary);

        nodes.Time.Advance(TimeSpan.FromSeconds(2));
        Assert.True(nodes.Pool.Update(lost));
        Assert.True(nodes.Store.HasLostPrimary);
    }

    private static IMembersGrain Silent() => DispatchProxy.Create<IMembersGrain, Silence>();

    [SuppressMessage("Performance", "CA1852", Justification = "The generated proxy derives from it.")]
    internal class Silence : DispatchProxy
    {
        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            new TaskCompletionSource<MemberList>().Task;
    }
}
