using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.PubSub;
using Diststore.RedisApi.Sessions;

namespace Diststore.Server.Tests.RedisApi.PubSub;

/// <summary>The limits of the memory for channels, tracked keys and tracked prefixes.</summary>
public sealed class ListenerBoundsTests
{
    // A name of 1,024 bytes counts with two bytes for each character, and 256 for its place in the tables.
    private const int NameBytes = (2 * 1024) + 256;
    private const int NamesIn64MiB = (64 << 20) / NameBytes;
    private const int NamesIn256KiB = (256 << 10) / NameBytes;

    private readonly RedisServices _services = new FakeCluster().RedisServices;

    [Fact, Trait("Category", "long")]
    public async Task Beyond_64_MiB_of_channels_a_subscription_is_refused_until_another_one_ends()
    {
        FakeListener greedy = new(_services),
            other = new(_services);
        foreach (string[] channels in Names(0, NamesIn64MiB).Chunk(1000))
        {
            Assert.Null(await greedy.ExecuteAsync($"SUBSCRIBE {string.Join(' ', channels)}"));
        }

        Assert.Equal("OOM this process has too many subscriptions", await other.ExecuteAsync($"SUBSCRIBE {Name(0)}"));
        await greedy.ExecuteAsync($"UNSUBSCRIBE {Name(1)}");

        var next = new FakeListener(_services);
        Assert.Null(await next.ExecuteAsync($"SUBSCRIBE {Name(0)}"));
        Assert.False(greedy.IsDisconnected);
        Assert.True(other.IsDisconnected);
        Assert.False(next.IsDisconnected);
    }

    [Fact, Trait("Category", "long")]
    public async Task Beyond_64_MiB_of_tracked_keys_the_client_with_the_most_drops_all()
    {
        FakeListener greedy = new(_services),
            modest = new(_services);
        await Task.WhenAll(greedy.ExecuteAsync("CLIENT TRACKING ON"), modest.ExecuteAsync("CLIENT TRACKING ON"));
        Run(modest, CommandFlags.Read, [Name(0)]);
        Run(greedy, CommandFlags.Read, [.. Names(1, NamesIn64MiB - 1)]);
        Assert.Equal("", greedy.TakePushes());

        Run(modest, CommandFlags.Read, [Name(1)]);
        Assert.Equal((">2 $10 invalidate _", ""), (greedy.TakePushes(), modest.TakePushes()));

        Run(greedy, CommandFlags.Write, [Name(0), Name(1)]);
        Assert.Equal(
            ("", $"{InvalidationOf(Name(0))} {InvalidationOf(Name(1))}"),
            (greedy.TakePushes(), modest.TakePushes())
        );
    }

    [Fact]
    public async Task Beyond_256_KiB_of_tracked_prefixes_a_command_is_refused_and_adds_none()
    {
        FakeListener greedy = new(_services),
            refused = new(_services),
            next = new(_services);
        foreach (string prefix in Names(0, NamesIn256KiB - 1))
        {
            Assert.Null(await greedy.ExecuteAsync($"CLIENT TRACKING ON BCAST PREFIX {prefix}"));
        }

        string? error = await refused.ExecuteAsync($"CLIENT TRACKING ON BCAST PREFIX {Name(0)} PREFIX {Name(1)}");

        Assert.Equal(("OOM this process tracks too many prefixes", null), (error, refused.Session.Tracking));
        Assert.Null(await next.ExecuteAsync($"CLIENT TRACKING ON BCAST PREFIX {Name(0)}"));
    }

    [Fact]
    public async Task A_command_that_is_refused_for_its_prefixes_does_not_redirect_the_invalidations()
    {
        FakeListener client = new(_services),
            subscriber = new(_services);
        await subscriber.ExecuteAsync($"SUBSCRIBE {KeyTracker.Channel}");
        foreach (string prefix in Names(0, NamesIn256KiB))
        {
            await client.ExecuteAsync($"CLIENT TRACKING ON BCAST PREFIX {prefix}");
        }

        string? error = await client.ExecuteAsync(
            $"CLIENT TRACKING ON BCAST PREFIX {Name(NamesIn256KiB)} REDIRECT {subscriber.Session.Id}"
        );

        Assert.Equal(
            ("OOM this process tracks too many prefixes", 0),
            (error, client.Session.Tracking!.RedirectSessionId)
        );
    }

    [Theory]
    [InlineData("SUBSCRIBE {0}")]
    [InlineData("UNSUBSCRIBE {0}")]
    [InlineData("UNSUBSCRIBE")]
    public async Task A_client_is_disconnected_if_there_is_no_memory_for_its_confirmations(string command)
    {
        var client = new FakeListener(_services);
        string channels = string.Join(' ', Names(0, 100));
        await client.ExecuteAsync($"SUBSCRIBE {channels}");
        client.MaxReplyBytes = channels.Length;

        await client.ExecuteAsync(command.Replace("{0}", channels, StringComparison.Ordinal));

        Assert.True(client.IsDisconnected);
    }

    [Fact]
    public void A_listener_that_keeps_one_of_many_names_does_not_keep_the_memory_of_the_others()
    {
        var listeners = new Listeners<object>(int.MaxValue);
        string[] names = [.. Enumerable.Range(0, 10_000).Select(static i => $"{i}")];
        Array.ForEach(names, name => listeners.TryAdd(this, name));

        Array.ForEach(names[1..], name => listeners.Remove(this, name));

        HashSet<string> kept = Assert.IsType<HashSet<string>>(listeners.NamesOf(this));
        Assert.Equal("0", Assert.Single(kept));
        Assert.InRange(kept.Capacity, 1, 16);
    }

    [Theory]
    [InlineData(80_000, 10, 0, false)]
    [InlineData(1, 1 << 20, 20, false)]
    [InlineData(16, 1 << 20, 0, false)]
    [InlineData(17, 1 << 20, 0, true)]
    [InlineData(1, 10, 65, true)]
    public void A_subscriber_may_lag_by_16_MiB_of_its_own_and_64_MiB_of_all_messages(
        int messages,
        int bytes,
        int mebibytesOfOthers,
        bool isDropped
    )
    {
        var subscriber = new FakeListener(_services);
        byte[] payload = new byte[bytes];
        byte[] mebibyte = new byte[1 << 20];
        for (int i = 0; i < messages; i++)
        {
            subscriber
                .Session.OpenMailbox()
                .TryAdd(_services.Pushes.Create(payload, isTailCounted: false, isEvent: false, "message", "own"));
        }

        for (int i = 0; i < mebibytesOfOthers; i++)
        {
            _services.Pushes.Create(mebibyte, isTailCounted: false);
        }

        Assert.Equal(isDropped, subscriber.IsDisconnected);
    }

    [Fact, Trait("Category", "long")]
    public void Many_stalled_subscribers_share_a_limit_for_their_waiting_messages()
    {
        FakeListener[] stalled = [.. Enumerable.Range(0, 256).Select(_ => new FakeListener(_services))];
        Mailbox[] mailboxes = [.. stalled.Select(static subscriber => subscriber.Session.OpenMailbox())];
        var modest = new FakeListener(_services);
        modest.Session.OpenMailbox().TryAdd(_services.Pushes.Create([], isTailCounted: false));

        for (int i = 0; i < 1.1 * PushMessages.MaxWaiting / mailboxes.Length; i++)
        {
            Push push = _services.Pushes.Create([], isTailCounted: false);
            Array.ForEach(mailboxes, mailbox => mailbox.TryAdd(push));
        }

        Assert.All(stalled, static subscriber => Assert.True(subscriber.IsDisconnected));
        Assert.False(modest.IsDisconnected);
    }

    // Reports a command with some keys as sent and answered.
    private static void Run(FakeListener client, CommandFlags flags, string[] keys)
    {
        Command[] pipeline = [new ClientCommand(Arguments: [], keys, flags)];
        var result = new PipelineResult([new CommandResult(CommandStatus.Ok, Reply: [])], Versions: []);
        client.Session.OnSending(pipeline);
        client.Session.OnAnswered(pipeline, new PipelineOutcome(result));
    }

    private static string Name(int number) => $"{number}".PadRight(1024, 'x');

    private static IEnumerable<string> Names(int first, int count) => Enumerable.Range(first, count).Select(Name);

    private static string InvalidationOf(string key) => $">2 $10 invalidate *1 ${key.Length} {key}";
}
