using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Changes;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.HttpApi.Changes;

/// <summary>Shared reads and limited memory of many watchers.</summary>
[Trait("Category", "long")]
public sealed class WatchersTests
{
    private const int Watchers = 1000;
    private const int Posts = 5;
    private const int ValueBytes = 20_000;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(180);

    [Fact]
    public async Task A_thousand_watchers_share_their_reads()
    {
        await using TestServer server = await TestServer.StartAsync();
        var opened = new HttpResponseMessage[Watchers];
        await Parallel
            .ForAsync(0, Watchers, new ParallelOptions { MaxDegreeOfParallelism = 50 }, async (i, cancellationToken) =>
                opened[i] = await server.Client.GetAsync(
                    new Uri("/v1/changes", UriKind.Relative),
                    HttpCompletionOption.ResponseHeadersRead,
                    cancellationToken
                )
            )
            .WaitAsync(Deadline);
        StreamReader[] readers =
        [
            .. await Task.WhenAll(
                opened.Select(static async answer => new StreamReader(await answer.Content.ReadAsStreamAsync()))
            ),
        ];
        for (int post = 1; post <= Posts; post++)
        {
            server.Store.Change(new Entry($"k{post}", new byte[ValueBytes], null, new LogPosition(1, post)));
            string[] lines = await Task.WhenAll(readers.Select(NextAsync)).WaitAsync(Deadline);
            Assert.StartsWith($"{{\"id\":\"1-{post}\",\"key\":\"k{post}\"", lines[0], StringComparison.Ordinal);
            Assert.All(lines, line => Assert.Equal(lines[0], line));
        }

        Assert.Equal(Posts, server.Store.ChangeReads.Count);

        // A watcher that is late for a read begins another one.
        Assert.InRange(server.Store.ChangeReads.Values.Sum(), Posts, 10 * Posts);
        Array.ForEach(opened, static answer => answer.Dispose());
    }

    [Fact]
    public async Task Slow_watchers_are_evicted_and_fast_ones_get_everything()
    {
        const int Slow = 8,
            Quick = 4,
            Changes = 60;
        var time = new TestTime { HasSystemTimers = true };
        await using TestServer server = await TestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(10 << 20),
            time
        );
        byte[] value = new byte[1 << 20];
        server.Store.Changes = query =>
            query.Since.Position.Sequence >= Changes
                ? null
                : new Reply<ChangesResult>(new([At(query.Since.Position.Sequence + 1)]), Node: "n1");
        TcpClient[] slow = await Task.WhenAll(Enumerable.Range(1, Slow).Select(since => OpenAsync(server.Port, since)));

        // The slow watchers use all memory, each with a different page.
        Task<string> logged = server.Log.FirstAsync(1042);
        await Eventually.TrueAsync(() =>
        {
            time.AdvanceSeconds(1);
            return logged.IsCompleted;
        });
        Assert.Contains("need its memory", await logged, StringComparison.Ordinal);
        Task<int[]> got = Task.WhenAll(Enumerable.Range(0, Quick).Select(_ => CountAsync(server, Changes)));
        await Eventually.TrueAsync(
            () =>
            {
                time.Advance(TimeSpan.FromMilliseconds(200));
                return got.IsCompleted;
            },
            static () => "changes are missing"
        );
        Assert.All(await got, count => Assert.Equal(Changes, count));

        // The stream of an evicted watcher breaks off.
        await (await Task.WhenAny(slow.Select(UntilCutAsync)).WaitAsync(Deadline));
        Array.ForEach(slow, static client => client.Dispose());

        Entry At(long sequence) => new($"k{sequence}", value, null, new LogPosition(1, sequence));
    }

    [Fact]
    public async Task An_empty_result_is_never_older_than_its_request()
    {
        var store = new FakeStore();
        var feed = new ChangeFeed(store, new ClientScheduler(2), NullLogger.Instance, CancellationToken.None);
        var early = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var answer = new TaskCompletionSource<FeedPage?>();
        int asked = 0;
        store.Changes = query =>
        {
            // The first read has scanned the log, but not returned.
            if (Interlocked.Increment(ref asked) == 1)
            {
                early.SetResult();
                _ = answer.Task.WaitAsync(Deadline).Result;
                return new Reply<ChangesResult>(new([]), Node: "n1");
            }

            return null;
        };
        Task<FeedPage> first = Read();
        await early.Task.WaitAsync(Deadline);
        store.Change(new Entry("k", [1], null, new LogPosition(1, 1)));
        Task<FeedPage> second = Read();
        answer.SetResult(null);
        Assert.True((await first.WaitAsync(Deadline)).IsEmpty);
        Assert.False((await second.WaitAsync(Deadline)).IsEmpty);

        Task<FeedPage> Read() => feed.ReadAsync(new ChangesQuery(ResumeToken.Start, TimeSpan.Zero), ChangeFormat.Lines);
    }

    [Fact]
    public async Task A_store_that_does_not_wait_is_polled_with_pauses()
    {
        const int Reads = 10;
        TimeSpan pause = TimeSpan.FromMilliseconds(100);
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(time: time);
        int asked = 0;
        server.Store.Changes = _ =>
            ++asked < Reads
                ? new Reply<ChangesResult>(new([]), Node: "n1")
                : new Reply<ChangesResult>(null, new Refusal(RefusalCode.Gone, "refused"), "n1");
        Task<HttpResponseMessage> getting = server.Client.GetAsync(new Uri("/v1/changes", UriKind.Relative));

        // Two reads come at once, and each further one after a pause.
        for (int reads = 2; reads < Reads; reads++)
        {
            await Eventually.TrueAsync(() => time.HasTimer(pause));
            Assert.Equal(reads, asked);
            await time.FireAsync(pause);
        }

        using HttpResponseMessage answer = await getting.WaitAsync(Deadline);
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
    }

    [Fact]
    public async Task A_slow_store_does_not_count_as_a_slow_client()
    {
        await using TestServer server = await TestServer.StartAsync();
        int asked = 0;
        server.Store.Changes = _ =>
            ++asked < 3 ? new Reply<ChangesResult>(new([]), Node: "n1") : throw new TimeoutException("of the store");
        await Assert.ThrowsAnyAsync<HttpRequestException>(() =>
            server.Client.GetStringAsync(new Uri("/v1/changes", UriKind.Relative)).WaitAsync(Deadline)
        );
        await server.Log.FirstAsync(1000).WaitAsync(Deadline);
        Assert.False(server.Log.FirstAsync(1042).IsCompleted, "no watcher was dropped");
    }

    [Fact]
    public async Task A_watcher_without_memory_pauses_for_any_time_and_loses_nothing()
    {
        var time = new TestTime { HasSystemTimers = true };
        await using TestServer server = await TestServer.StartAsync(time: time);
        var memory = server.Services.GetRequiredService<MemoryBudget>();
        ClientAccount others = memory.Occupy(memory.MaxBytes);
        server.Store.Change(new Entry("k", new byte[100_000], null, new LogPosition(1, 2)));
        using HttpResponseMessage answer = await Feed.OpenAsync(server, "/v1/changes?since=1-1");
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
        time.AdvanceSeconds(20);
        Assert.Equal("""{"id":"1-1"}""", await NextAsync(reader).WaitAsync(Deadline));
        Task<string> heartbeat = NextAsync(reader);
        await Eventually.TrueAsync(() =>
        {
            time.AdvanceSeconds(11);
            return heartbeat.IsCompleted;
        });
        Assert.Equal(1, server.Store.ChangeReads.Values.Sum());

        others.Reset();
        string? change = await Feed.LineAsync(reader, static line => line != """{"id":"1-1"}""");
        Assert.StartsWith("""{"id":"1-2","key":"k",""", change, StringComparison.Ordinal);
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0);
    }

    private static async Task<TcpClient> OpenAsync(int port, int since)
    {
        var client = new TcpClient { ReceiveBufferSize = 4096 };
        await client.ConnectAsync(IPAddress.Loopback, port);
        await client
            .GetStream()
            .WriteAsync(Encoding.ASCII.GetBytes($"GET /v1/changes?since=1-{since} HTTP/1.1\r\nHost: x\r\n\r\n"));
        return client;
    }

    private static async Task<int> CountAsync(TestServer server, int changes)
    {
        int count = 0;
        while (count < changes)
        {
            using HttpResponseMessage answer = await server.Client.GetAsync(
                new Uri(count == 0 ? "/v1/changes" : $"/v1/changes?since=1-{count}", UriKind.Relative),
                HttpCompletionOption.ResponseHeadersRead
            );
            using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
            try
            {
                while (count < changes)
                {
                    string line = await NextAsync(reader);
                    Assert.StartsWith($"{{\"id\":\"1-{count + 1}\",", line, StringComparison.Ordinal);
                    count++;
                }
            }
            catch (IOException)
            {
                // On a busy machine a fast watcher can be evicted too. It resumes like any client.
            }
        }

        return count;
    }

    private static async Task UntilCutAsync(TcpClient client)
    {
        byte[] buffer = new byte[64 * 1024];
        try
        {
            while (await client.GetStream().ReadAsync(buffer) > 0) { }
        }
        catch (IOException)
        {
            // A reset also ends the stream.
        }
    }

    private static async Task<string> NextAsync(StreamReader reader)
    {
        string? line;
        do
        {
            line = await reader.ReadLineAsync() ?? throw new InvalidDataException("the stream has ended");
        } while (line.Length == 0);
        return line;
    }
}
