using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>Deleting keeps up with the garbage, and no task blocks another one.</summary>
public sealed class DeferredTaskTests
{
    private const int TaskFailed = 62; // event id of the log

    private readonly TestTime _time = new();

    [Theory]
    [InlineData("DEL list")]
    [InlineData("LTRIM list 0 0")]
    public async Task Dropped_pages_are_deleted_before_a_key_is_evicted(string removal)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                DataMaxBytes = 320_000,
                EvictableDatabases = [1],
            }
        );
        using Wire client = await server.ConnectAsync();
        await server.Node.WriteAsync(new Write("redis/1/cached", new byte[50_000]));

        for (int round = 0; round < 3; round++)
        {
            for (int push = 0; push < 19; push++)
            {
                Assert.Equal(':', (await client.AskAsync($"RPUSH list {Kilobytes(10)}"))[0]);
            }

            await client.AskAsync(removal);
        }

        Assert.Contains("redis/1/cached", await server.KeysAsync());
    }

    [Theory, Trait("Category", "long")]
    [InlineData(0)]
    [InlineData(16 << 20)]
    public async Task Clients_cannot_drop_pages_faster_than_they_are_deleted(int quotaBytes)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: usual =>
            usual with
            {
                DataMaxBytes = quotaBytes,
            }
        );
        await server.RunElsewhereAsync($"SADD source {Kilobytes(1000)}");

        await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => CopyAsync()));

        async Task CopyAsync()
        {
            using Wire client = await server.ConnectAsync();
            for (int i = 0; i < 12; i++)
            {
                Assert.Equal(":1", await client.AskAsync("COPY source target REPLACE"));
                Assert.InRange(server.Stored.State.LiveBytes, 0, 20 << 20);
            }
        }
    }

    [Fact]
    public async Task A_job_above_the_usual_limit_for_writes_returns_and_so_does_the_next_one()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxValueBytes = new(32 << 20),
            nodeTime: _time
        );
        await LoseJobAsync(server, "large", bytes: 17 << 20);
        await LoseJobAsync(server, "small");
        Assert.Empty(await server.KeysAsync());

        await _time.AdvanceUntilAsync(async () => await server.KeysAsync() is ["large", "small"]);
    }

    [Fact]
    public async Task Tasks_that_fail_block_no_later_task_of_their_kind()
    {
        const int Damaged = 200; // more than one request has
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _time);
        for (int i = 0; i < Damaged; i++)
        {
            await server.Node.WriteAsync(
                new Write(UnackedPops.KeyOf($"0/{i}"), [0x80], TimeToLive: TimeSpan.FromSeconds(10))
            );
        }

        await LoseJobAsync(server, "jobs");

        await _time.AdvanceUntilAsync(async () => await server.KeysAsync() is ["jobs"]);
        Assert.Equal(Damaged, server.Log.AllOf(TaskFailed).Length);
        Assert.Equal(Damaged, (await server.UnackedPopsAsync()).Length);
        server.Log.TakeErrors();
    }

    [Fact]
    public async Task A_job_returns_beside_endless_backlogs_of_expired_keys_and_of_other_tasks()
    {
        int backlogs = 0; // a bit for each kind that has begun
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _time, disk: store =>
            Spy.On(store, AddBacklog)
        );
        await server.RunElsewhereAsync("SET first 1");
        await _time.AdvanceUntilAsync(() => Task.FromResult(backlogs == 0b1101111));
        await LoseJobAsync(server, "jobs");

        await _time.AdvanceUntilAsync(async () => await server.KeysAsync() is ["first", "jobs"]);

        // Each search in the other indexes finds as much as it asks for.
        object? AddBacklog(object?[] arguments, object? result)
        {
            if (arguments is not [DateTimeOffset now, int limit, TaskKind kind and not TaskKind.RequeuePop])
            {
                return result;
            }

            backlogs |= 1 << (int)kind;
            string prefix = kind == TaskKind.None ? "key" : SystemKeys.OfTask(kind, "");
            IEnumerable<Entry> dueTasks = Enumerable
                .Range(0, limit)
                .Select(i => new Entry($"{prefix}{i}", [], Format: default, Version: default, now));
            return new ValueTask<IReadOnlyList<EntryHeader>>([.. dueTasks.Select(EntryHeader.Of)]);
        }
    }

    [Fact]
    public async Task A_pop_that_is_extended_while_its_requeue_waits_stays_unacked()
    {
        var isFound = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var isExtended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var searchesAgain = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _time, disk: store =>
            Spy.On(store, OnCall)
        );
        await LoseJobAsync(server, "jobs");
        await _time.AdvanceUntilAsync(() => Task.FromResult(isFound.Task.IsCompleted));

        Command[] extension = [new ExtendAckDeadline("0/jobs", TimeSpan.FromHours(1))];
        await server.Node.WriteAsync(new CommandRequest([extension]));
        isExtended.SetResult();

        await _time.AdvanceUntilAsync(() => Task.FromResult(searchesAgain.Task.IsCompleted));
        Assert.Equal(["0/jobs"], await server.UnackedPopsAsync());

        object? OnCall(object?[] arguments, object? result) =>
            arguments is [DateTimeOffset, int, TaskKind.RequeuePop]
                ? new ValueTask<IReadOnlyList<EntryHeader>>(HoldAsync((ValueTask<IReadOnlyList<EntryHeader>>)result!))
                : result;

        // Holds back the first search that finds the pop.
        async Task<IReadOnlyList<EntryHeader>> HoldAsync(ValueTask<IReadOnlyList<EntryHeader>> search)
        {
            IReadOnlyList<EntryHeader> due = await search;
            if (isExtended.Task.IsCompleted)
            {
                searchesAgain.TrySetResult();
            }
            else if (due.Count > 0)
            {
                isFound.SetResult();
                await isExtended.Task;
            }

            return due;
        }
    }

    // Pops a job as a process that dies before its acknowledgement.
    private static async Task LoseJobAsync(RedisTestServer server, string key, int bytes = 1)
    {
        await server.RunElsewhereAsync($"RPUSH {key} {new string('x', bytes)}");
        await server.RunElsewhereAsync($"BLPOP {key} 0", attemptId: $"0/{key}");
    }

    // Returns different elements of 1,000 bytes each.
    private static string Kilobytes(int count) =>
        string.Join(' ', Enumerable.Range(0, count).Select(static number => $"{number}".PadRight(1000, 'x')));
}
