using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Concurrency;

public sealed class RequestBatcherTests
{
    private readonly TestTime _time = new();
    private readonly TimeSpan _timeout = TimeSpan.FromSeconds(1);
    private readonly List<(string[] Keys, TaskCompletionSource<ReadResult?[]> Answer)> _calls = [];

    [Fact]
    public async Task A_single_request_is_sent_at_once()
    {
        RequestBatcher<string, ReadResult?> batcher = Create();
        Task<ReadResult?> read = batcher.SendAsync("a").AsTask();
        Assert.Equal(["a"], Assert.Single(_calls).Keys);
        Answer(0);
        Assert.Equal("a", (await read)?.Entry?.Key);
    }

    [Fact]
    public async Task Requests_during_calls_form_a_batch_without_duplicates()
    {
        RequestBatcher<string, ReadResult?> batcher = Create();
        List<Task<ReadResult?>> reads = [];
        string[] keys = ["a", "b", "c", "d", "c", "d", "e"];
        foreach (string key in keys)
        {
            reads.Add(batcher.SendAsync(key).AsTask());
        }

        Assert.Equal(BatchLimits.MaxConcurrentCalls, _calls.Count);
        Answer(1);
        Assert.Equal(["c", "d", "e"], _calls[2].Keys);
        Answer(0);
        Assert.Equal(3, _calls.Count);
        Answer(2);
        for (int i = 0; i < keys.Length; i++)
        {
            Assert.Equal(keys[i], (await reads[i])?.Entry?.Key);
        }
    }

    [Fact]
    public async Task Batches_and_the_queue_are_limited()
    {
        RequestBatcher<string, ReadResult?> batcher = Create();
        List<Task<ReadResult?>> reads = [];
        int room = BatchLimits.MaxConcurrentCalls + (BatchLimits.MaxRequests * BatchLimits.MaxWaitingBatches);
        for (int i = 0; i < room; i++)
        {
            reads.Add(batcher.SendAsync($"{i}").AsTask());
        }

        ReadResult? refused = await batcher.SendAsync("one more");
        Assert.Equal(ReadOutcome.Unavailable, refused?.Outcome);
        for (int call = 0; call < _calls.Count; call++)
        {
            Assert.InRange(_calls[call].Keys.Length, 1, BatchLimits.MaxRequests);
            Answer(call);
        }

        for (int i = 0; i < room; i++)
        {
            Assert.Equal($"{i}", (await reads[i])?.Entry?.Key);
        }

        Assert.Equal(BatchLimits.MaxConcurrentCalls + BatchLimits.MaxWaitingBatches, _calls.Count);
    }

    [Fact]
    public async Task A_batch_that_has_waited_too_long_is_rejected()
    {
        RequestBatcher<string, ReadResult?> batcher = Create();
        Task<ReadResult?>[] reads = [.. new[] { "a", "b", "c" }.Select(key => batcher.SendAsync(key).AsTask())];
        _time.Advance(_timeout + TimeSpan.FromTicks(1));
        Task<ReadResult?> late = batcher.SendAsync("d").AsTask();
        Answer(0);
        Assert.Equal(ReadOutcome.Unavailable, (await reads[2])?.Outcome);
        Assert.Equal(ReadOutcome.Unavailable, (await late)?.Outcome);
        Assert.Equal(2, _calls.Count);

        // The next batch is not affected.
        Task<ReadResult?> next = batcher.SendAsync("e").AsTask();
        Assert.Equal(["e"], _calls[2].Keys);
        Answer(1);
        Answer(2);
        Assert.Equal("e", (await next)?.Entry?.Key);
    }

    [Fact]
    public async Task A_failed_call_fails_only_its_own_requests()
    {
        RequestBatcher<string, ReadResult?> batcher = Create();
        Task<ReadResult?> first = batcher.SendAsync("a").AsTask();
        Task<ReadResult?> second = batcher.SendAsync("b").AsTask();
        Task<ReadResult?> third = batcher.SendAsync("c").AsTask();
        _calls[0].Answer.SetException(new TimeoutException());
        await Assert.ThrowsAsync<TimeoutException>(async () => await first);
        Answer(1);
        Answer(2);
        Assert.Equal("b", (await second)?.Entry?.Key);
        Assert.Equal("c", (await third)?.Entry?.Key);
    }

    [Fact]
    public async Task A_call_can_throw_synchronously_or_return_too_few_responses()
    {
        var throwing = new RequestBatcher<string, ReadResult?>(
            _ => throw new InvalidOperationException(),
            null,
            _timeout,
            _time
        );
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await throwing.SendAsync("a"));
        var silent = new RequestBatcher<string, ReadResult?>(
            _ => Task.FromResult(Array.Empty<ReadResult?>()),
            null,
            _timeout,
            _time
        );
        Assert.Null(await silent.SendAsync("a"));
        Assert.Null(await silent.SendAsync("b"));
    }

    [Fact]
    public async Task Each_request_gets_its_own_response_under_load()
    {
        var batcher = new RequestBatcher<string, ReadResult?>(
            async keys =>
            {
                await Task.Yield();
                return [.. keys.Select(key => (ReadResult?)Found(key))];
            },
            null,
            _timeout,
            _time
        );
        await Parallel.ForAsync(0, 20_000, async (number, _) =>
        {
            string key = $"{number % 700}";
            Assert.Equal(key, (await batcher.SendAsync(key))?.Entry?.Key);
        });
    }

    private RequestBatcher<string, ReadResult?> Create()
    {
        // In xunit's context, continuations would not run inline.
        SynchronizationContext.SetSynchronizationContext(null);
        return new RequestBatcher<string, ReadResult?>(
            keys =>
            {
                var answer = new TaskCompletionSource<ReadResult?[]>();
                _calls.Add((keys, answer));
                return answer.Task;
            },
            new ReadResult(ReadOutcome.Unavailable, null, ""),
            _timeout,
            _time
        );
    }

    private void Answer(int call) =>
        _calls[call].Answer.SetResult([.. _calls[call].Keys.Select(key => (ReadResult?)Found(key))]);

    private static ReadResult Found(string key) => new(ReadOutcome.Found, new Entry(key, [], null, default), "n");
}
