using System.Reflection;
using Diststore.Contracts;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Grains;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Integration.Tests;

/// <summary>Tests which caller may call which grain method.</summary>
[Trait("Category", "long")]
public sealed class CallerFilterTests(ITestOutputHelper output)
{
    private const string Gateways = "registry, node, gateway with token, gateway";
    private const string Admins = "registry, node, gateway with token";
    private const string NodesOnly = "registry, node";
    private const string RegistryOnly = "registry";

    private const string AdminToken = "Bearer admin";
    private const string ProbeKey = "probe";

    // Each call of each grain, by who may make it. A new or moved call fails the test until it is listed.
    private static readonly (string Callers, Type Interface, string Calls)[] Rights =
    [
        (Gateways, typeof(IMembersGrain), "Poll"),
        (Gateways, typeof(INodeGrain), "Get ReadBatch ReadFirst ReadSnapshot Query List ReadChanges CallBroker"),
        (Gateways, typeof(INodeGrain), "Write ExchangeCommandChunk GetGatewayInvalidations"),
        (Gateways, typeof(IAdminGrain), "GetStatus GetStats GetHotKeys GetEvents ReportStats"),
        (Admins, typeof(IAdminGrain), "StartBackup Maintain ForceElection Report ChangeConfiguration"),
        (Gateways, typeof(INodeEntries), "GetLocal PutLocal DeleteLocal GetKeys"),
        (Gateways, typeof(INodeAdmin), "ReadBackup EndBackup"),
        (Admins, typeof(INodeAdmin), "StartOwnBackup StepDown"),
        (NodesOnly, typeof(IPrimary), "Write Query ReadSnapshot List ReadChanges CallBroker"),
        (NodesOnly, typeof(IPrimary), "GetInvalidations Poll FindInLog"),
        (NodesOnly, typeof(IReplica), "Replicate ReconcileLog ConfirmEpoch ReadWitnessLog"),
        (NodesOnly, typeof(ISyncSource), "StartSync ReadPage ReadSyncChanges StartStream CheckStream"),
        (NodesOnly, typeof(IPeer), "Ping Fetch FetchLocalOnly Scrub ReadVersions"),
        (NodesOnly, typeof(IPeer), "ReadQuarantinedIndex ReadQuarantinedBatch"),
        (RegistryOnly, typeof(IPeer), "Announce"),
        (NodesOnly, typeof(IPeerCallsGrain), "ExchangeChunk"),
        (NodesOnly, typeof(IMonitorGrain), "ReadStats Holds Confirm AddEvents ReadEvents"),
        (NodesOnly, typeof(IRegistry), "Read CheckStorage Elect Report RemoveFromInSync AddToInSync HandOver Leave"),
        (NodesOnly, typeof(IRegistry), "DropWitness ForceElection StartMaintenance"),
    ];

    [Fact]
    public async Task Each_call_is_open_to_exactly_the_listed_callers()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1, configure: static silo =>
        {
            silo.Services.AddSingleton<OperatorCheck>(static authorization => authorization == AdminToken);
            silo.AddIncomingGrainCallFilter(StopProbeAsync);
        });
        await nodes.Nodes[0].WriteAsync(new Write("key", [1])); // activates the registry
        var found = new SortedSet<string>(StringComparer.Ordinal);
        foreach (Type type in typeof(INodeGrain).Assembly.GetExportedTypes().Where(IsGrain))
        {
            foreach (MethodInfo call in type.GetInterfaces().Append(type).SelectMany(static each => each.GetMethods()))
            {
                string callers = await FindCallersAsync(nodes, type, call);
                if (type == typeof(IRelayGrain))
                {
                    Assert.Equal(call.Name == nameof(IPeer.AnnounceAsync) ? RegistryOnly : NodesOnly, callers);
                }
                else
                {
                    found.Add($"{call.DeclaringType!.Name}.{call.Name}: {callers}");
                }
            }
        }

        IEnumerable<string> listed = Rights.SelectMany(static row =>
            row.Calls.Split(' ').Select(call => $"{row.Interface.Name}.{call}Async: {row.Callers}")
        );
        Assert.Equal(listed.Order(StringComparer.Ordinal), found);
    }

    [Fact]
    public async Task Gateways_cannot_make_the_calls_of_nodes_or_of_operators_of_orleans()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2);
        MasterView view = await nodes.ElectAsync();
        Assert.Equal(WriteOutcome.Created, (await nodes.Nodes[0].WriteAsync(new Write("key", [1]))).Outcome);
        string name = nodes.Nodes[1].Name;
        IMasterRegistryGrain registry = nodes.Client.GetGrain<IMasterRegistryGrain>(0);
        IPeerGrain peer = nodes.Client.GetGrain<IPeerGrain>(name);
        Func<Task>[] attacks =
        [
            () => registry.ElectAsync(name),
            () => registry.RemoveFromInSyncAsync(view.Epoch, view.Primary),
            () => registry.HandOverAsync(view.Epoch, view.Primary, 0),
            () => registry.ForceElectionAsync(name, acceptsDataLoss: true),
            () => peer.AnnounceAsync(view with { Epoch = long.MaxValue }),
            () => peer.PingAsync(write: true),
            () => nodes.Client.GetGrain<IRelayGrain>($"{name}>{name}").GetKeysAsync(null),
            () => peer.WriteAsync(new ForwardedWrite(view.Epoch, new Write("key", [2]).AsRequest())),
            () => nodes.Client.GetGrain<IManagementGrain>(0).GetHosts(),
            () => nodes.Client.GetGrain<IManagementGrain>(0).ForceActivationCollection(TimeSpan.Zero),
        ];
        foreach (Func<Task> attack in attacks)
        {
            await Assert.ThrowsAsync<UnauthorizedAccessException>(attack);
        }

        // System keys begin with NUL.
        INodeGrain node = nodes.Client.GetGrain<INodeGrain>(name);
        Write[] tooMany =
        [
            .. Enumerable.Range(0, Transaction.MaxOperations + 1).Select(static i => new Write($"k{i}", [1])),
        ];
        static ClientCommand CommandOf(byte[] name) =>
            ((DataCommandSpec)DataCommands.Table.Find(name)!).ToCommand(
                [name, "key"u8.ToArray()],
                ["key"],
                protocol: 2
            );
        ClientCommand get = CommandOf("get"u8.ToArray());
        ClientCommand delete = CommandOf("del"u8.ToArray());
        Task RunAsync(Command command) =>
            node.WriteAsync(
                new CommandRequest([
                    [command],
                ])
            );
        Task WriteAsync(Write write, IdempotencyToken? token = null) => node.WriteAsync(write.AsRequest(token));
        await RunAsync(get);
        Func<Task>[] invalid =
        [
            () => node.GetAsync(SystemKeys.IdempotencyExpiredThrough, default),
            () => node.ReadBatchAsync(["key", "\0"]),
            () => WriteAsync(new Write(SystemKeys.IdempotencyExpiredThrough, [1])),
            () => RunAsync(new Transaction(tooMany, [])),
            () => WriteAsync(new Write("key", [1]), new IdempotencyToken("other", [])),
            () => node.PutLocalAsync("\0", [1], null),
            // These would end the primary if it evaluated them.
            () => RunAsync(new Transaction([], [], IsSingleKey: true)),
            () => WriteAsync(new Write("key", [1], TimeToLive: TimeSpan.MaxValue)),
            () => RunAsync(new Transaction([], [new KeyCondition("key", null!)])),
            () => WriteAsync(new Write("key", [1], Condition: new Condition(new VersionMatch(false, null!), null))),
            () =>
                WriteAsync(
                    new Write("key", [1]),
                    new IdempotencyToken(SystemKeys.IdempotencyRecord(new byte[32]), null!)
                ),
            () =>
                WriteAsync(
                    new Write("key", [1]),
                    new IdempotencyToken("\0r" + new string('x', 64), new byte[32], TimeSpan.FromSeconds(1))
                ),
            () => RunAsync(new Transaction([new Write("key", [1]), new Write("key", [2])], [])),
            () => WriteAsync(new Write("key", [1], "text/plain\r\nx: y")),
            () => node.WriteAsync(new CommandRequest([], Confirmed: ["key"])),
            () => node.PutLocalAsync("key", null!, null),
            () => WriteAsync(new Write("key", [1]), new IdempotencyToken("\0r00", new byte[32])),
            () => RunAsync(new ResumeTask(TaskKind.DropTree, "1")),
            () => RunAsync(new DeletePage(new([SystemKeys.IdempotencyExpiredThrough], SparedKeys.None), Limit: 1)),
            () => RunAsync(get with { Flags = default }),
            () =>
                node.QueryAsync(
                    new CommandRequest([
                        [delete],
                    ])
                ),
            () =>
                node.QueryAsync(
                    new CommandRequest([
                        [delete with { Flags = get.Flags }],
                    ])
                ),
            () => RunAsync(get with { Scope = new KeyScope(Database: 0, Rights: null!) }),
            () => RunAsync(get with { QueuedCommands = [get], Versions = [] }),
            () =>
                RunAsync(
                    get with
                    {
                        Keys = [],
                        QueuedCommands = [get with { Flags = get.Flags | CommandFlags.Script }],
                    }
                ),
            () =>
                node.WriteAsync(
                    new CommandRequest(
                        [
                            [get],
                        ],
                        ExpectedCost: TimeSpan.MaxValue
                    )
                ),
        ];
        foreach (Func<Task> request in invalid)
        {
            await Assert.ThrowsAnyAsync<ArgumentException>(request);
        }

        // The same calls work between silos, but only the registry announces views.
        IGrainFactory silo = nodes.Silos[0].SiloHost.Services.GetRequiredService<IGrainFactory>();
        Assert.Equal(name, (await silo.GetGrain<IPeerGrain>(name).PingAsync(write: false)).Id.Name);
        await Assert.ThrowsAsync<UnauthorizedAccessException>(() =>
            silo.GetGrain<IPeerGrain>(name).AnnounceAsync(view)
        );
        Assert.Equal(view.Timeline, (await silo.GetGrain<IMasterRegistryGrain>(0).ReadAsync())!.Timeline);

        // A relay passes calls on, and says if it has sent nothing.
        var transport = nodes.Silos[0].SiloHost.Services.GetRequiredService<ITransport>();
        Assert.Equal(
            view.Primary,
            (await transport.NodeThrough(name, view.Primary.Name).Peer.PingAsync(write: false)).Id
        );
        await Assert.ThrowsAsync<NodeNotFoundException>(() =>
            transport.NodeThrough(name, "none").Peer.PingAsync(false)
        );

        // And a gateway can do its work.
        Assert.Equal([1], (await node.GetAsync("key", default)).Entry!.Value);
        Assert.Equal(name, (await node.GetKeysAsync(null)).Node);
        Assert.Equal(2, (await nodes.Client.GetGrain<IMembersGrain>(0).PollAsync(-1)).Members.Length);
    }

    // The common interface of nodes and relays names no grain of its own.
    private static bool IsGrain(Type type) => type.IsInterface && type != typeof(IPeerCallsGrain);

    // Runs after CallerFilter, and keeps a probe with its empty arguments from reaching the grain.
    private static Task StopProbeAsync(IIncomingGrainCallContext context) =>
        RequestContext.Get(ProbeKey) is null ? context.Invoke() : Task.FromException(new NotSupportedException());

    private static async Task<string> FindCallersAsync(TestNodes nodes, Type type, MethodInfo call)
    {
        string name = nodes.Nodes[0].Name;
        IGrainFactory silo = nodes.Silos[0].SiloHost.Services.GetRequiredService<IGrainFactory>();
        var ofRegistry = new TaskCompletionSource<Task<bool>>(TaskCreationOptions.RunContinuationsAsynchronously);
        nodes
            .ActivationOf(MasterRegistryGrain.Id)!
            .Scheduler.QueueAction(() => ofRegistry.SetResult(PassesAsync(silo)));
        (string Name, bool Passes)[] callers =
        [
            ("registry", await ofRegistry.Task.Unwrap()),
            ("node", await PassesAsync(silo)),
            ("gateway with token", await PassesAsync(nodes.Client, AdminToken)),
            ("gateway", await PassesAsync(nodes.Client)),
        ];
        return string.Join(", ", callers.Where(static caller => caller.Passes).Select(static caller => caller.Name));

        async Task<bool> PassesAsync(IGrainFactory grains, string? authorization = null)
        {
            RequestContext.Set(ProbeKey, true);
            OperatorToken.Attach(authorization);
            IGrain grain = type.IsAssignableTo(typeof(IGrainWithIntegerKey))
                ? grains.GetGrain(type, 0)
                : grains.GetGrain(type, type == typeof(IRelayGrain) ? $"{name}>{name}" : name);
            var reply = (Task)call.Invoke(grain, new object?[call.GetParameters().Length])!;
            Exception failure = await Assert.ThrowsAnyAsync<Exception>(() => reply);
            if (failure is UnauthorizedAccessException or OperatorRefusedException)
            {
                return false;
            }

            Assert.IsType<NotSupportedException>(failure);
            return true;
        }
    }
}
