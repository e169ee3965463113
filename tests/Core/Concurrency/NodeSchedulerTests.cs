using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests.Concurrency;

/// <summary>A node runs one task at a time, also on the threads that inline its tasks.</summary>
public sealed class NodeSchedulerTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [ThreadStatic]
    private static bool _isInTask;

    [Fact]
    public async Task A_part_of_a_node_throws_if_it_is_used_outside_of_the_scheduler()
    {
        var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        var context = new NodeContext
        {
            Settings = new NodeSettings { Name = OneNode.Name },
            Services = new HostServices(),
            Store = store,
            Disk = new DiskMonitor(timeouts: default, TimeProvider.System),
            Transport = new OneNode(),
            Scheduler = new NodeScheduler(),
            Time = TimeProvider.System,
            Clock = new ClusterClock(TimeProvider.System),
            Random = new Random(1),
            Log = NullLogger.Instance,
            Events = EventRecorder.None,
            Instruments = new NodeInstruments(OneNode.Name, null),
            Self = new MasterId(OneNode.Name, store.Id, Guid.NewGuid()),
            Fail = static exception => Assert.Fail($"{exception}"),
        };
        var cache = new LocalCache(1 << 20, NodeSettings.LocalCacheTimeToLive, TimeProvider.System);
        var roles = new RoleManager(context, cache, onApplied: static _ => { });
        Action[] uses =
        [
            () => _ = context.Random,
            () => _ = context.LargeBatchGracePeriod,
            () => context.PrimaryCalls.CancellationFor(OneNode.Name),
            () => _ = roles.Primary,
            () => _ = roles.Replication,
            () => _ = roles.LostWrites,
            () => _ = roles.Changes,
            () => _ = roles.Backlog,
            () => roles.Views.Adopt(view: null),
            roles.OnPrimaryReady,
            roles.Stop,
            context.Stop,
        ];

        Assert.All(uses, static use => Assert.Throws<InvalidOperationException>(use));
        await Assert.AllAsync(uses, context.InvokeAsync);

        // Reads and gauges use these on their own threads.
        Assert.All<object>([roles.ReadSource, roles.ReadLease, roles.LocalCache, roles.Scrubber], Assert.NotNull);
    }

    [Fact]
    public async Task Tasks_of_many_callers_run_one_at_a_time_and_those_of_one_caller_in_order()
    {
        const int Callers = 8,
            Count = 5_000;
        var scheduler = new NodeScheduler();
        int[] next = new int[Callers];
        int running = 0,
            disorder = 0;

        await Task.WhenAll(
            Enumerable
                .Range(0, Callers)
                .Select(caller =>
                    OnOwnThreadAsync(() =>
                    {
                        var tasks = new Task[Count];
                        for (int i = 0; i < Count; i++)
                        {
                            int number = i;
                            tasks[i] = NodeScheduler.RunAsync(scheduler, async () =>
                            {
                                disorder += ++running != 1 || next[caller]++ != number ? 1 : 0;
                                running--;
                                await Task.Yield(); // the rest is queued again, perhaps by this thread
                                disorder += ++running != 1 ? 1 : 0;
                                running--;
                                return true;
                            });
                        }

                        Assert.True(Task.WaitAll(tasks, Deadline), "some tasks never ran");
                    })
                )
        );

        Assert.Equal((0, 0), (running, disorder));
        Assert.All(next, static count => Assert.Equal(Count, count));
    }

    [Fact]
    public async Task An_idle_node_runs_on_the_thread_of_its_caller()
    {
        var scheduler = new NodeScheduler();
        bool isOnCaller = false;
        await OnOwnThreadAsync(() =>
        {
            // the pool must be idle for a moment
            long began = Environment.TickCount64;
            while (!isOnCaller && Environment.TickCount64 - began < Deadline.TotalMilliseconds)
            {
                Task<int> thread = NodeScheduler.RunAsync(scheduler, static () =>
                    Task.FromResult(Environment.CurrentManagedThreadId)
                );
                Assert.True(thread.Wait(Deadline));
                isOnCaller = thread.Result == Environment.CurrentManagedThreadId;
            }
        });
        Assert.True(isOnCaller);
    }

    [Fact]
    public async Task A_caller_gets_its_thread_back_from_a_node_that_never_runs_out_of_work()
    {
        var scheduler = new NodeScheduler();
        bool isStopped = false;
        int inlined = 0;
        await OnOwnThreadAsync(() =>
            {
                // the pool must be idle for a moment
                for (
                    long began = Environment.TickCount64;
                    inlined == 0 && Environment.TickCount64 - began < Deadline.TotalMilliseconds;

                )
                {
                    Volatile.Write(ref isStopped, false);
                    int caller = Environment.CurrentManagedThreadId;
                    Task<bool> endless = NodeScheduler.RunAsync(scheduler, async () =>
                    {
                        while (!Volatile.Read(ref isStopped))
                        {
                            inlined += Environment.CurrentManagedThreadId == caller ? 1 : 0;
                            await Task.Yield();
                        }

                        return true;
                    });
                    Volatile.Write(ref isStopped, true); // reached only when the thread is back
                    Assert.True(endless.Wait(Deadline), "the work did not go on elsewhere");
                }
            })
            .WaitAsync(2 * Deadline);
        Assert.InRange(inlined, 1, 256);
    }

    [Fact]
    public async Task Work_without_an_execution_context_does_not_take_that_of_the_caller()
    {
        var scheduler = new NodeScheduler();
        var request = new AsyncLocal<string?>();
        await OnOwnThreadAsync(() =>
        {
            request.Value = "of the caller";
            for (int i = 0; i < 1_000; i++)
            {
                Task<string?> seen;
                using (ExecutionContext.SuppressFlow())
                {
                    seen = NodeScheduler.RunAsync(scheduler, () => Task.FromResult<string?>(request.Value));
                }

                Assert.True(seen.Wait(Deadline));
                Assert.Null(seen.Result);
            }
        });
    }

    [Fact]
    public async Task A_node_does_not_run_within_a_task_of_another_one()
    {
        NodeScheduler first = new(),
            second = new();
        for (int i = 0; i < 1_000; i++)
        {
            bool isNested = await NodeScheduler.RunAsync(first, () =>
            {
                _isInTask = true;
                Task<bool> other = NodeScheduler.RunAsync(second, static () => Task.FromResult(_isInTask));
                _isInTask = false;
                return other;
            });
            Assert.False(isNested);
        }
    }

    // A thread without a scheduler and without a synchronization context, as of a server. xunit's own has one.
    private static Task OnOwnThreadAsync(Action work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
}
