using System.Threading.Channels;
using Diststore.Core.Concurrency;
using Diststore.Server.Calls;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Calls;

/// <summary>The commit delay of a process. Each request takes 4 ms, and the clock moves only then.</summary>
public sealed class RequestCoalescerTests
{
    private const int Writers = 4;

    private readonly TestTime _time = new();
    private readonly Channel<Request> _requests = Channel.CreateUnbounded<Request>();
    private readonly RequestCoalescer<bool> _coalescer;

    public RequestCoalescerTests() =>
        _coalescer = new(
            _time,
            (items, _) =>
            {
                var request = new Request(items.Length, new TaskCompletionSource<bool>());
                _requests.Writer.TryWrite(request);
                return request.Outcome.Task;
            },
            new CommitDelay(_time)
        );

    [Fact]
    public Task Writers_that_take_turns_come_to_share_one_request() =>
        Task.Run(async () =>
        {
            int[] sizes = await RunInTurnsAsync();

            Assert.Equal([1, 3, 1, 3], sizes[..4]);
            Assert.Equal([Writers, Writers], sizes[^2..]);
        });

    [Fact]
    public Task A_request_leaves_without_the_writers_that_stay_away() =>
        Task.Run(async () =>
        {
            await RunInTurnsAsync();
            await AnswerAsync();

            Send(items: 1);

            Assert.Equal(0, _requests.Reader.Count);
            await _time.FireAsync(TimeSpan.FromMilliseconds(3));
            Assert.Equal(1, await AnswerAsync());
        });

    // Each writer sends again as soon as it has its reply. Returns the sizes of the requests. Without a synchronization
    // context, all continuations run inline.
    private async Task<int[]> RunInTurnsAsync()
    {
        Send(Writers);
        int[] sizes = new int[20];
        for (int i = 0; i < sizes.Length; i++)
        {
            sizes[i] = await AnswerAsync();
            Send(sizes[i]);
        }

        return sizes;
    }

    private void Send(int items)
    {
        for (int i = 0; i < items; i++)
        {
            _ = _coalescer.SendAsync([], bytes: 100, wait: null!, out _);
        }
    }

    private async Task<int> AnswerAsync()
    {
        Request request = await _requests.Reader.ReadAsync().AsTask().WaitAsync(Eventually.Timeout);
        _time.Advance(TimeSpan.FromMilliseconds(4));
        request.Outcome.SetResult(true);
        return request.Items;
    }

    private sealed record Request(int Items, TaskCompletionSource<bool> Outcome);
}
