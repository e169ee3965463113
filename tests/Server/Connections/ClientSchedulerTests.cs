using System.Buffers;
using System.Collections.Concurrent;
using System.IO.Pipelines;
using Diststore.Server.Connections;
using Microsoft.AspNetCore.Connections;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Tests.Connections;

/// <summary>Order and fairness of the scheduler.</summary>
public sealed class ClientSchedulerTests
{
    private const int Pieces = 2000;
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Every_item_runs_once_and_one_worker_keeps_the_order()
    {
        var queue = new ClientScheduler(maxWorkers: 1);
        var done = new ConcurrentQueue<int>();
        var end = new TaskCompletionSource();
        for (int i = 0; i < Pieces; i++)
        {
            int number = i;
            queue.RunOrEnqueue(() => done.Enqueue(number));
        }

        queue.RunOrEnqueue(end.SetResult);
        await end.Task.WaitAsync(Deadline);

        Assert.Equal(Enumerable.Range(0, Pieces), done);
    }

    [Fact]
    public async Task Items_run_on_at_most_the_maximum_number_of_workers()
    {
        var queue = new ClientScheduler(maxWorkers: 2);
        int atOnce = 0;
        int most = 0;
        using var end = new CountdownEvent(Pieces);
        Parallel.For(0, Pieces, _ => queue.RunOrEnqueue(() =>
            {
                int now = Interlocked.Increment(ref atOnce);
                InterlockedMax(ref most, now);
                Thread.SpinWait(200);
                Interlocked.Decrement(ref atOnce);
                end.Signal();
            }));

        await Task.Run(() => Assert.True(end.Wait(Deadline)));
        Assert.InRange(most, 1, 2);
    }

    [Fact, Trait("Category", "long")]
    public async Task Other_work_of_the_pool_does_not_wait_for_the_queue()
    {
        var queue = new ClientScheduler(maxWorkers: 1);
        int done = 0;
        using var end = new CountdownEvent(Pieces);
        for (int i = 0; i < Pieces; i++)
        {
            queue.RunOrEnqueue(() =>
            {
                Thread.SpinWait(20_000);
                Interlocked.Increment(ref done);
                end.Signal();
            });
        }

        // Ten in sequence, like the steps of a message between two nodes.
        await Task.Run(static async () =>
        {
            for (int hop = 0; hop < 10; hop++)
            {
                await Task.Yield();
            }
        });

        Assert.True(Volatile.Read(ref done) < Pieces, "the line was emptied first");
        await Task.Run(() => Assert.True(end.Wait(Deadline)));
    }

    /// <summary>Otherwise a thousand streams could delay messages between nodes.</summary>
    [Fact]
    public async Task Only_long_responses_are_sent_through_the_queue()
    {
        var queue = new ClientScheduler(maxWorkers: 1);
        using var held = new ManualResetEventSlim();
        var isBusy = new TaskCompletionSource();
        Task worker = Task.Run(() =>
            queue.RunOrEnqueue(() =>
            {
                isBusy.SetResult();
                held.Wait();
            })
        );
        await isBusy.Task.WaitAsync(Deadline);

        var sent = new Pipe(new PipeOptions(pauseWriterThreshold: 1 << 20));
        await using var connection = new DefaultConnectionContext
        {
            Transport = new Transport(new Pipe().Reader, sent.Writer),
        };
        await queue
            .ServeAsync(connection, async context =>
            {
                PipeWriter output = context.Transport.Output;
                Assert.True(output.WriteAsync(new byte[1000]).AsTask().IsCompleted);
                output.Write(new byte[100_000]);
                Task<FlushResult> flush = output.FlushAsync().AsTask();
                Assert.False(flush.IsCompleted);
                Assert.True(sent.Reader.TryRead(out ReadResult before));
                Assert.Equal(1000, before.Buffer.Length);
                sent.Reader.AdvanceTo(before.Buffer.End);

                held.Set();
                await flush.WaitAsync(Deadline);
                ReadResult after = await sent.Reader.ReadAsync();
                Assert.Equal(100_000, after.Buffer.Length);
            })
            .WaitAsync(Deadline);
        await worker.WaitAsync(Deadline);
    }

    /// <summary>Otherwise a client that pipelines requests could occupy the only worker.</summary>
    [Fact]
    public async Task A_connection_that_always_has_data_gives_way()
    {
        var queue = new ClientScheduler(maxWorkers: 1);
        bool isOver = false;
        var others = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var isBusy = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var connection = new DefaultConnectionContext
        {
            Transport = new Transport(new Endless(), new Pipe().Writer),
        };
        Task served = Task.Run(() => queue.ServeAsync(connection, async context =>
            {
                while (!Volatile.Read(ref isOver))
                {
                    ReadResult read = await context.Transport.Input.ReadAsync();
                    context.Transport.Input.AdvanceTo(read.Buffer.End);
                    isBusy.TrySetResult();
                }
            }));
        await isBusy.Task.WaitAsync(Deadline);
        try
        {
            queue.RunOrEnqueue(others.SetResult);
            await others.Task.WaitAsync(Deadline);
        }
        finally
        {
            Volatile.Write(ref isOver, true);
        }

        await served.WaitAsync(Deadline);
    }

    private sealed class Endless : PipeReader
    {
        private static readonly ReadOnlySequence<byte> Bytes = new(new byte[100]);

        public override bool TryRead(out ReadResult result)
        {
            result = new ReadResult(Bytes, isCanceled: false, isCompleted: false);
            return true;
        }

        public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default) =>
            ValueTask.FromResult(new ReadResult(Bytes, isCanceled: false, isCompleted: false));

        public override void AdvanceTo(SequencePosition consumed) { }

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) { }

        public override void CancelPendingRead() { }

        public override void Complete(Exception? exception = null) { }
    }

    private sealed record Transport(PipeReader Input, PipeWriter Output) : IDuplexPipe;

    private static void InterlockedMax(ref int most, int value)
    {
        int found = Volatile.Read(ref most);
        while (value > found)
        {
            int before = Interlocked.CompareExchange(ref most, value, found);
            if (before == found)
            {
                return;
            }

            found = before;
        }
    }
}
