using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Changes;
using Diststore.Server.Settings;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.Http;

/// <summary>Shared reads and limited memory of many watchers.</summary>
public sealed class WatchersTests
{
    private const int Watchers = 1000;
    private const int Posts = 5;
    private const int ValueBytes = 20_000;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(180);

    [Fact]
    public async Task A_thousand_watchers_cost_one_read_per_position()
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
        var clock = Stopwatch.StartNew();
        for (int post = 1; post <= Posts; post++)
        {
            server.Store.Change(new Entry($"k{post}", new byte[ValueBytes], null, new LogPosition(1, post)));
            string[] lines = await Task.WhenAll(readers.Select(NextAsync)).WaitAsync(Deadline);
            Assert.StartsWith($"{{\"id\":\"1-{post}\",\"key\":\"k{post}\"", lines[0], StringComparison.Ordinal);
            Assert.All(lines, line => Assert.Equal(lines[0], line));
        }

        Assert.Equal(Posts, server.Store.ChangeReads.Count);

        // On a busy machine, a page can expire each second before all watchers have read it.
        Assert.InRange(server.Store.ChangeReads.Values.Sum(), Posts, (2 * Posts) + (int)clock.Elapsed.TotalSeconds);
        Array.ForEach(opened, static answer => answer.Dispose());
    }

    [Fact]
    public async Task Slow_watchers_are_evicted_and_fast_ones_get_everything()
    {
        const int Slow = 8,
            Quick = 4,
            Changes = 60;
        await using TestServer server = await TestServer.StartAsync(options =>
        {
            options.MaxWatchedBytes = 16 << 20;
            options.ChangeHoldGrace = TimeSpan.FromMilliseconds(300);
            options.ChangeReadTimeout = Deadline; // must not end the streams here
            options.ChangeMemoryTimeout = Deadline;
        });
        byte[] value = new byte[1 << 20];
        server.Store.Changes = query =>
            query.Since.Position.Sequence >= Changes
                ? null
                : new ChangesResult(ChangesOutcome.Page, [At(query.Since.Position.Sequence + 1)], "n1");
        TcpClient[] slow = await Task.WhenAll(Enumerable.Range(1, Slow).Select(since => OpenAsync(server.Port, since)));

        // The slow watchers use all memory, each with a different page.
        string log = await server.Log.FirstAsync(1003).WaitAsync(Deadline);
        Assert.Contains("it held a page", log, StringComparison.Ordinal);
        int[] got = await Task.WhenAll(Enumerable.Range(0, Quick).Select(_ => CountAsync(server, Changes)))
            .WaitAsync(Deadline);
        Assert.All(got, count => Assert.Equal(Changes, count));

        // The stream of an evicted watcher breaks off.
        await (await Task.WhenAny(slow.Select(UntilCutAsync)).WaitAsync(Deadline));
        Array.ForEach(slow, static client => client.Dispose());

        Entry At(long sequence) => new($"k{sequence}", value, null, new LogPosition(1, sequence));
    }

    [Theory]
    [InlineData(50, 1 << 20, 12 << 20)]
    [InlineData(20, 3 << 20, 24 << 20)] // larger than a usual page
    public async Task The_memory_of_pages_is_limited(int streams, int valueBytes, int maxBytes)
    {
        var store = new FakeStore
        {
            Changes = query => new ChangesResult(
                ChangesOutcome.Page,
                [new Entry("k", new byte[valueBytes], null, new LogPosition(1, query.Since.Position.Sequence + 1))],
                "n1"
            ),
        };
        var options = new ServerOptions
        {
            MaxWatchedBytes = maxBytes,
            ChangeHoldGrace = TimeSpan.FromMilliseconds(100),
            ChangeMemoryTimeout = Deadline,
        };
        using var stopping = new CancellationTokenSource();
        var feed = new ChangeFeed(store, options, TimeProvider.System, stopping.Token);
        var all = new TaskCompletionSource();
        long most = 0;
        int got = 0,
            letGo = 0;
        await Task.WhenAll(Enumerable.Range(0, streams).Select(HoldAsync)).WaitAsync(Deadline);
        Assert.InRange(most, valueBytes, maxBytes);
        Assert.InRange(letGo, streams / 2, streams - 1);

        // Each holds its page until others need the memory.
        async Task HoldAsync(int i)
        {
            using var ends = new CancellationTokenSource();
            var watcher = new ChangeWatcher(ends);
            var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            await using CancellationTokenRegistration registration = ends.Token.Register(ended.SetResult);
            FeedPage? page = await feed.ReadAsync(
                watcher,
                new LogPosition(1, i),
                TimeSpan.Zero,
                Timeout.InfiniteTimeSpan,
                CancellationToken.None
            );
            Assert.Equal(i + 1, page!.Result.Entries.Single().Version.Sequence);
            Assert.Equal(1, (await page.FormatAsync(ChangeFormat.Lines)).Count);
            lock (all)
            {
                most = Math.Max(most, feed.Bytes);
                if (++got == streams)
                {
                    all.SetResult();
                }
            }

            await Task.WhenAny(all.Task, ended.Task);
            feed.Release(watcher);
            Interlocked.Add(ref letGo, watcher.IsEvicted ? 1 : 0);
        }
    }

    [Fact]
    public async Task An_empty_result_is_never_older_than_its_request()
    {
        var store = new FakeStore();
        var feed = new ChangeFeed(store, new ServerOptions(), TimeProvider.System, CancellationToken.None);
        using var ends = new CancellationTokenSource();
        var early = new TaskCompletionSource();
        var answer = new TaskCompletionSource<FeedPage?>();
        int asked = 0;
        store.Changes = query =>
        {
            // The first read has scanned the log, but not returned.
            if (Interlocked.Increment(ref asked) == 1)
            {
                early.SetResult();
                _ = answer.Task.WaitAsync(Deadline).Result;
                return new ChangesResult(ChangesOutcome.Page, [], "n1");
            }

            return null;
        };
        Task<FeedPage?> first = Task.Run(() => Read(new ChangeWatcher(ends)));
        await early.Task.WaitAsync(Deadline);
        store.Change(new Entry("k", [1], null, new LogPosition(1, 1)));
        Task<FeedPage?> second = Read(new ChangeWatcher(ends));
        answer.SetResult(null);
        Assert.Empty((await first.WaitAsync(Deadline))!.Result.Entries);
        Assert.Single((await second.WaitAsync(Deadline))!.Result.Entries);

        Task<FeedPage?> Read(ChangeWatcher watcher) =>
            feed.ReadAsync(watcher, LogPosition.Zero, TimeSpan.Zero, Timeout.InfiniteTimeSpan, ends.Token).AsTask();
    }

    [Fact]
    public async Task A_long_poll_without_changes_releases_its_memory()
    {
        var ahead = new LogPosition(1, 999_999_999);
        var waits = new List<TimeSpan>();
        var store = new FakeStore();
        var feed = new ChangeFeed(store, new ServerOptions(), TimeProvider.System, CancellationToken.None);
        using var ends = new CancellationTokenSource();
        store.Change(new Entry("k", [1], null, new LogPosition(3, 100)));
        var watcher = new ChangeWatcher(ends);
        Assert.Single((await ReadAsync(LogPosition.Zero))!.Result.Entries);
        feed.Release(watcher);
        long held = feed.Bytes;
        long whileWaiting = -1;
        store.Changes = query =>
        {
            waits.Add(query.Wait);
            whileWaiting = feed.Bytes;
            return new ChangesResult(ChangesOutcome.Page, [], "n1");
        };
        Assert.Empty((await ReadAsync(ahead))!.Result.Entries);
        Assert.Equal([TimeSpan.Zero, ChangesQuery.MaxWait], waits);
        Assert.InRange(whileWaiting, 0, held);

        Task<FeedPage?> ReadAsync(LogPosition since) =>
            feed.ReadAsync(watcher, since, ChangesQuery.MaxWait, Timeout.InfiniteTimeSpan, ends.Token).AsTask();
    }

    [Fact]
    public async Task A_store_that_does_not_wait_is_polled_with_pauses()
    {
        const int Reads = 10;
        await using TestServer server = await TestServer.StartAsync();
        int asked = 0;
        server.Store.Changes = _ =>
            ++asked < Reads
                ? new ChangesResult(ChangesOutcome.Page, [], "n1")
                : new ChangesResult(ChangesOutcome.Gone, [], "n1");
        long began = TimeProvider.System.GetTimestamp();
        using HttpResponseMessage answer = await server
            .Client.GetAsync(new Uri("/v1/changes", UriKind.Relative))
            .WaitAsync(Deadline);
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);

        // Two reads follow at once, the others after pauses of 100 ms. A read that took 50 ms on a busy machine needs
        // no pause.
        Assert.InRange(
            TimeProvider.System.GetElapsedTime(began),
            TimeSpan.FromMilliseconds(45 * (Reads - 3)),
            Deadline
        );
    }

    [Fact]
    public async Task A_slow_store_does_not_count_as_a_slow_client()
    {
        await using TestServer server = await TestServer.StartAsync();
        int asked = 0;
        server.Store.Changes = _ =>
            ++asked < 3 ? new ChangesResult(ChangesOutcome.Page, [], "n1") : throw new TimeoutException("of the store");
        await Assert.ThrowsAnyAsync<HttpRequestException>(() =>
            server.Client.GetStringAsync(new Uri("/v1/changes", UriKind.Relative)).WaitAsync(Deadline)
        );
        await server.Log.FirstAsync(1000).WaitAsync(Deadline);
        Assert.False(server.Log.FirstAsync(1001).IsCompleted, "no watcher was dropped");
    }

    [Fact]
    public async Task Reads_without_watchers_leave_the_queue()
    {
        var options = new ServerOptions
        {
            MaxWatchedBytes = ChangePageCache.BytesPerRead,
            ChangeHoldGrace = Deadline,
            ChangeMemoryTimeout = Deadline,
        };
        var store = new FakeStore();
        var feed = new ChangeFeed(store, options, TimeProvider.System, CancellationToken.None);
        using var ends = new CancellationTokenSource();
        using var gone = new CancellationTokenSource();
        var asked = new ConcurrentQueue<LogPosition>();
        store.Changes = query =>
        {
            asked.Enqueue(query.Since.Position);
            return null;
        };
        store.Change(new Entry("k", [1], null, new LogPosition(1, 100)));
        var holder = new ChangeWatcher(ends);
        Assert.NotNull(await ReadAsync(holder, 1, ends.Token));
        Task<FeedPage?> second = ReadAsync(new ChangeWatcher(gone), 2, gone.Token);
        Task<FeedPage?> third = ReadAsync(new ChangeWatcher(ends), 3, ends.Token);
        Assert.False(second.IsCompleted || third.IsCompleted);
        await gone.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => second.WaitAsync(Deadline));

        // Memory suffices for one read at a time. Reads are served in order.
        feed.Release(holder);
        Assert.Single((await third.WaitAsync(Deadline))!.Result.Entries);
        Assert.Equal([1L, 3L], asked.Select(static since => since.Sequence));

        Task<FeedPage?> ReadAsync(ChangeWatcher watcher, long since, CancellationToken ended) =>
            feed.ReadAsync(watcher, new LogPosition(1, since), TimeSpan.Zero, Timeout.InfiniteTimeSpan, ended).AsTask();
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
