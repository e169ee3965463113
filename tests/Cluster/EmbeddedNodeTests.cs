using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Grains;
using Diststore.Hosting;
using Diststore.SystemTests;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.TestingHost;

namespace Diststore.Cluster.Tests;

/// <summary>Nodes in the silos of an application.</summary>
public sealed class EmbeddedNodeTests
{
    private const int ManyReads = 10_000;

    [Fact]
    public async Task Only_silos_with_a_node_are_nodes()
    {
        await using AppSilos silos = await AppSilos.StartAsync(4, static (name, silo) =>
        {
            if (!name.EndsWith('0'))
            {
                silo.AddDiststore(options => options.NodeName = $"node-of-{name}");
            }

            silo.AddMemoryGrainStorage("store");
        });
        Assert.Equal(3, silos.Nodes.Count);
        string[] names = [.. silos.Nodes.Select(static silo => $"node-of-{silo.Name}").Order(StringComparer.Ordinal)];
        ILocalDiststore store = AppSilos.StoreOf(silos.Nodes[0]);
        Assert.Equal(WriteOutcome.Created, (await store.WriteAsync(new Write("key", "value"u8.ToArray()))).Outcome);
        foreach (InProcessSiloHandle silo in silos.Nodes)
        {
            ReadResult read = await AppSilos.StoreOf(silo).GetAsync("key");
            Assert.Equal("value", Encoding.UTF8.GetString(read.Entry!.Value!));
            await Eventually.TrueAsync("each node knows the nodes", async () =>
                names.SequenceEqual((await AppSilos.NodeOf(silo).Ready!.GetStatusAsync()).Nodes.Select(static node => node.Name)));
        }

        // The registry runs beside a node, and the application's grains run everywhere.
        SiloAddress registry = silos.ActivationOf(GrainViewStorage.RegistryGrainId)!.Address.SiloAddress!;
        Assert.Contains(registry, silos.Nodes.Select(static silo => silo.SiloAddress));
        var used = new HashSet<string>();
        await Eventually.TrueAsync("grains run in all silos", async () =>
        {
            IBasketGrain basket = silos.Client.GetGrain<IBasketGrain>(Guid.NewGuid().ToString());
            Assert.Equal(1, await basket.AddAsync("apple"));
            Assert.Equal(["apple"], (await basket.GetAsync()).Articles);
            Assert.Equal(new Receipt("paid"), await basket.EchoAsync(new Receipt("paid")));
            return used.Add(await basket.GetSiloAsync()) && used.Count == 4;
        });
    }

    [Fact]
    public async Task A_local_read_is_as_fresh_as_others_and_allocates_nothing()
    {
        await using AppSilos silos = await AppSilos.StartAsync(3);
        ILocalDiststore writer = AppSilos.StoreOf(silos.Silos[0]);
        Assert.True((await writer.WriteAsync(new Write("key", [1]))).IsAcknowledged);
        foreach (InProcessSiloHandle silo in silos.Silos)
        {
            ILocalDiststore store = AppSilos.StoreOf(silo);
            Assert.False(store.TryGet("nope", out _, out _));
            await Eventually.TrueAsync("a read keeps a copy here", async () =>
                (await store.GetAsync("key")).Outcome == ReadOutcome.Found && store.TryGet("key", out _, out _));

            // Within its first reads the runtime may still compile.
            await Eventually.TrueAsync("hits allocate nothing", () => Task.FromResult(AllocatedBy(store) == 0));
        }

        Assert.True((await writer.WriteAsync(new Write("key", [2]))).IsAcknowledged);
        foreach (InProcessSiloHandle silo in silos.Silos)
        {
            ILocalDiststore store = AppSilos.StoreOf(silo);
            await Eventually.TrueAsync("the former value is gone", async () =>
            {
                await store.GetAsync("key");
                return store.TryGet("key", out ReadOnlyMemory<byte> value, out TimeSpan age) && value.Span[0] == 2 && age <= TimeSpan.FromSeconds(1);
            });
        }
    }

    private static long AllocatedBy(ILocalDiststore store)
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (int i = 0; i < ManyReads; i++)
        {
            store.TryGet("key", out _, out _);
        }

        return GC.GetAllocatedBytesForCurrentThread() - before;
    }

    /// <summary>A node calls the clock, the loggers and the meters of its application, which may take locks of their own.</summary>
    [Fact]
    public async Task A_node_does_not_work_on_threads_that_hold_locks_of_the_application()
    {
        var time = new LockedTime();
        await using AppSilos silos = await AppSilos.StartAsync(1, (_, silo) =>
        {
            silo.Services.AddSingleton<TimeProvider>(time);
            silo.AddDiststore();
        });
        ILocalDiststore store = AppSilos.StoreOf(silos.Silos[0]);
        Assert.True((await store.WriteAsync(new Write("key", [0]))).IsAcknowledged);
        await Task.Factory.StartNew(
            () =>
            {
                for (int i = 0; i < 300; i++)
                {
                    Task<WriteResult> write;
                    lock (time.Lock)
                    {
                        write = store.WriteAsync(new Write("key", [1])).AsTask();
                    }

                    write.Wait();
                }
            },
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
        Assert.True(time.NodeReads > 0);
        Assert.Equal(0, time.NodeReadsUnderLock);
    }

    [Fact]
    public async Task Invalid_requests_do_not_reach_the_node()
    {
        await using AppSilos silos = await AppSilos.StartAsync(1);
        ILocalDiststore store = AppSilos.StoreOf(silos.Silos[0]);
        await Assert.ThrowsAsync<ArgumentException>(async () => await store.GetAsync("\0"));
        await Assert.ThrowsAsync<ArgumentException>(async () => await store.WriteAsync(new Write("\0", [1])));
        await Assert.ThrowsAsync<ArgumentException>(async () => await store.WriteAsync(new Write("key", new byte[(4 << 20) + 1])));
        Assert.False(store.TryGet("\0", out _, out _));
    }

    [Fact]
    public async Task Options_that_cannot_work_end_the_start()
    {
        int[] ports = Ports.Free(2, [IPAddress.Loopback]);
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        await FailsAsync("AddRedisGrainStorage", static silo => silo.AddDiststore());
        await FailsAsync("AddRedisGrainStorage", static silo => silo.AddDiststore().AddDiststoreGrainStorage("Default"));
        await FailsAsync("NodeName", static silo => silo.AddMemoryGrainStorage("diststore").AddDiststore(static options => options.NodeName = "a b"));
        await FailsAsync("MaxMessageBodySize", static silo => silo.AddMemoryGrainStorage("diststore")
            .Configure<SiloMessagingOptions>(static options => options.MaxMessageBodySize = 4 << 20).AddDiststore());
        await FailsAsync("HttpEndpoint", silo => silo.AddMemoryGrainStorage("diststore")
            .AddDiststore(options => options.HttpEndpoint = (IPEndPoint)taken.LocalEndpoint));

        async Task FailsAsync(string reason, Action<ISiloBuilder> configure)
        {
            HostApplicationBuilder builder = Host.CreateApplicationBuilder();
            builder.UseOrleans(silo => configure(silo.UseLocalhostClustering(ports[0], ports[1])));
            using IHost host = builder.Build();
            Exception exception = await Assert.ThrowsAnyAsync<Exception>(() => host.StartAsync());
            Assert.Contains(reason, exception.ToString(), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task A_node_that_failed_starts_again_and_its_silo_goes_on()
    {
        using var data = new TempDirectory();
        await using AppSilos silos = await AppSilos.StartAsync(2, (name, silo) => silo
            .AddDiststore(options => options.DataPath = Path.Combine(data.Path, name))
            .AddDiststoreGrainStorage("store"));
        InProcessSiloHandle failing = silos.Silos[1];
        ILocalDiststore store = AppSilos.StoreOf(failing);
        Assert.True((await store.WriteAsync(new Write("key", [1]))).IsAcknowledged);
        IBasketGrain basket = failing.SiloHost.Services.GetRequiredService<IGrainFactory>().GetGrain<IBasketGrain>("one");
        await basket.AddAsync("apple");

        EmbeddedNode host = AppSilos.NodeOf(failing);
        Node former = host.Ready!;
        host.Run!.OnFailed(new StoreFailedException("the disk is gone"));
        await Eventually.TrueAsync("the next incarnation has joined", () => Task.FromResult(host.Ready is { } node && node != former));

        Assert.Equal(former.Id.StoreId, host.Ready!.Id.StoreId);
        Assert.NotEqual(former.Id.IncarnationId, host.Ready.Id.IncarnationId);
        await Eventually.TrueAsync("the value is there", async () => (await store.GetAsync("key")).Entry?.Value is [1]);
        await Eventually.TrueAsync("writes are accepted", async () => (await store.WriteAsync(new Write("key", [2]))).IsAcknowledged);
        Assert.Equal(2, await basket.AddAsync("pear"));
        Assert.Null(store.NotReadyBecause);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_second_node_of_a_name_waits_without_ending_its_silo()
    {
        await using AppSilos silos = await AppSilos.StartAsync(2, static (_, silo) => silo
            .AddDiststore(static options => options.NodeName = "same")
            .AddMemoryGrainStorage("store"));
        InProcessSiloHandle running = null!, waiting = null!;
        await Eventually.TrueAsync("one of them is refused", () =>
        {
            running = silos.Silos.FirstOrDefault(static silo => AppSilos.StoreOf(silo).NotReadyBecause is null)!;
            waiting = silos.Silos.FirstOrDefault(static silo =>
                AppSilos.StoreOf(silo).NotReadyBecause?.Contains("NodeName", StringComparison.Ordinal) is true)!;
            return Task.FromResult(running is not null && waiting is not null);
        });
        Assert.Equal(1, await waiting.SiloHost.Services.GetRequiredService<IGrainFactory>().GetGrain<IBasketGrain>("one").AddAsync("apple"));
        await silos.StopAsync(running);
        await Eventually.TrueAsync("the other one starts by itself", () => Task.FromResult(AppSilos.StoreOf(waiting).NotReadyBecause is null));
    }

    [Fact]
    public async Task A_lost_silo_loses_no_data()
    {
        await using AppSilos silos = await AppSilos.StartAsync(3);
        for (int i = 0; i < 10; i++)
        {
            Assert.True((await AppSilos.StoreOf(silos.Silos[0]).WriteAsync(new Write($"key-{i}", [(byte)i]))).IsAcknowledged);
        }

        MasterView? view = null;
        await Eventually.TrueAsync("there are two masters", () =>
            Task.FromResult((view = AppSilos.NodeOf(silos.Silos[0]).Ready!.KnownView) is { OtherInSync: true }));
        await silos.KillAsync(silos.Silos.Single(silo => AppSilos.NodeOf(silo).Name == view!.Primary.Name));
        foreach (InProcessSiloHandle silo in silos.Silos)
        {
            await Eventually.TrueAsync("reads and writes work", async () =>
                (await AppSilos.StoreOf(silo).WriteAsync(new Write("later", [1]))).IsAcknowledged
                && (await AppSilos.StoreOf(silo).GetAsync("key-7", new ReadOptions(IsStrong: true))).Entry?.Value is [7]);
        }
    }

    [Fact]
    public async Task The_state_of_a_grain_is_stored_once()
    {
        await using AppSilos silos = await AppSilos.StartAsync(3);
        IBasketGrain grain = silos.Client.GetGrain<IBasketGrain>("a/b");
        Assert.Null(await grain.GetKeptAsync());
        await WrittenAsync(() => grain.KeepAsync(new Basket(["apple"])));
        await WrittenAsync(() => grain.KeepAsync(new Basket(["apple", "pear"])));
        await grain.DeactivateAsync();
        Assert.Equal(["apple", "pear"], (await grain.GetKeptAsync())!.Articles);

        // Another writer, such as a second activation while the cluster is split.
        ILocalDiststore store = AppSilos.StoreOf(silos.Silos[0]);
        string key = $"grains/store/kept/{grain.GetGrainId()}";
        Assert.Equal(WriteOutcome.Replaced, (await store.WriteAsync(new Write(key, """{"Articles":["plum"]}"""u8.ToArray()))).Outcome);
        await Assert.ThrowsAsync<InconsistentStateException>(() => grain.KeepAsync(new Basket(["lost"])));
        await Eventually.TrueAsync("the next activation reads what is stored", async () => (await grain.GetKeptAsync())?.Articles is ["plum"]);

        await WrittenAsync(grain.ForgetAsync);
        Assert.Null(await grain.GetKeptAsync());
        Assert.Equal(ReadOutcome.NotFound, (await store.GetAsync(key, new ReadOptions(IsStrong: true))).Outcome);
        await WrittenAsync(() => grain.KeepAsync(new Basket(["new"])));
        Assert.Equal(["new"], (await grain.GetKeptAsync())!.Articles);
    }

    /// <summary>The storages of Orleans do the same, so the first one is that of the application.</summary>
    [Fact]
    public async Task A_state_that_was_stored_as_null_is_read_as_a_new_one()
    {
        await using AppSilos silos = await AppSilos.StartAsync(1);
        var grain = GrainId.Create("basket", "one");
        foreach (string name in (string[])["app", "store"])
        {
            IGrainStorage storage = silos.Silos[0].SiloHost.Services.GetRequiredKeyedService<IGrainStorage>(name);
            var written = new GrainState<Basket>(null!);
            await storage.WriteStateAsync("kept", grain, written);
            var read = new GrainState<Basket>();
            await storage.ReadStateAsync("kept", grain, read);
            Assert.Empty(read.State!.Articles);
            Assert.False(read.RecordExists);
            Assert.Equal(written.ETag, read.ETag);

            await storage.ClearStateAsync("kept", grain, read);
            Assert.Empty(read.State!.Articles);
            await storage.WriteStateAsync("kept", grain, read);
        }
    }

    [Fact]
    public async Task A_state_that_is_too_large_is_refused_with_its_size_and_the_limit()
    {
        await using AppSilos silos = await AppSilos.StartAsync(1);
        IBasketGrain grain = silos.Client.GetGrain<IBasketGrain>("one");
        Exception refused = await Assert.ThrowsAnyAsync<Exception>(() => grain.KeepAsync(new Basket([new string('x', 5 << 20)])));
        Assert.Matches($"the value has 524[0-9]{{4}} bytes, more than the limit of {4 << 20} ", refused.Message);
    }

    // On a busy machine, the outcome of a write can be unknown.
    private static Task WrittenAsync(Func<Task> write) => Eventually.TrueAsync("the state is written", async () =>
    {
        await write();
        return true;
    });

    /// <summary>Counts how often a node reads the clock, and how often on a thread that holds a lock.</summary>
    private sealed class LockedTime : TimeProvider
    {
        private int _nodeReads;
        private int _nodeReadsUnderLock;

        public object Lock { get; } = new();

        public int NodeReads => Volatile.Read(ref _nodeReads);

        public int NodeReadsUnderLock => Volatile.Read(ref _nodeReadsUnderLock);

        public override long GetTimestamp()
        {
            if (TaskScheduler.Current is NodeScheduler)
            {
                Interlocked.Increment(ref _nodeReads);
                Interlocked.Add(ref _nodeReadsUnderLock, Monitor.IsEntered(Lock) ? 1 : 0);
            }

            return base.GetTimestamp();
        }
    }
}
