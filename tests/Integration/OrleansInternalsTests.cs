using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Diststore.Contracts;
using Diststore.Grains;
using Diststore.Silo.Hosting;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Configuration;

namespace Diststore.Integration.Tests;

/// <summary>Fails if a release of Orleans changes a private name or text that the nodes depend on.</summary>
public sealed class OrleansInternalsTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData(OrleansInternals.ManifestInterface)]
    [InlineData(OrleansInternals.CancellationInterface)]
    public void The_interface_exists(string name)
    {
        Type? type = typeof(IClusterClient).Assembly.GetType(name) ?? typeof(GrainId).Assembly.GetType(name);
        Assert.True(type is { IsInterface: true });
        Assert.False(type.IsPublic, "The interface is public now. Use its type instead of its name.");
    }

    [Fact]
    public async Task Only_the_client_in_a_silo_has_the_prefix()
    {
        var callers = new ConcurrentQueue<GrainId>();
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1, configure: silo =>
            silo.AddIncomingGrainCallFilter(context =>
            {
                if (context.MethodName == nameof(IMembersGrain.PollAsync))
                {
                    callers.Enqueue(context.SourceId!.Value);
                }

                return context.Invoke();
            })
        );
        IGrainFactory hosted = nodes.Silos[0].SiloHost.Services.GetRequiredService<IGrainFactory>();

        await hosted.GetGrain<IMembersGrain>(0).PollAsync(-1);
        await nodes.Client.GetGrain<IMembersGrain>(0).PollAsync(-1);

        Assert.All(callers, static caller => Assert.True(caller.IsClient()));
        Assert.Equal(
            [true, false],
            callers.Select(static caller => caller.Key.AsSpan().StartsWith(OrleansInternals.HostedClientPrefix))
        );
    }

    [Fact]
    public async Task The_socket_of_a_connection_between_silos_gets_its_options()
    {
        int port = Ports.Free(1, [IPAddress.Loopback])[0];
        var accepted = new TaskCompletionSource<Socket?>(TaskCreationOptions.RunContinuationsAsynchronously);
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.UseOrleans(silo => silo.UseLocalhostClustering(port, 0));
        builder.Services.Configure<SiloConnectionOptions>(static options =>
            NodeHostFactory.EndSilentConnections(options, NullLogger.Instance)
        );
        builder.Services.Configure<SiloConnectionOptions>(options =>
            options.ConfigureSiloInboundConnection(pipeline =>
                pipeline.Use(next =>
                    connection =>
                    {
                        accepted.TrySetResult(OrleansInternals.SocketOf(connection));
                        return next(connection);
                    }
                )
            )
        );
        using IHost host = builder.Build();
        await host.StartAsync();

        using (var client = new TcpClient())
        {
            await client.ConnectAsync(IPAddress.Loopback, port);
            Socket? socket = await accepted.Task.WaitAsync(Eventually.Timeout);
            Assert.NotNull(socket);
            Assert.Equal(1, socket.GetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval));
        }

        await host.StopAsync();
    }

    [Fact]
    public async Task A_silo_recognizes_that_it_was_declared_dead()
    {
        var fault = new SiloFault();

        // Not a test cluster, because that has a handler of its own.
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.UseOrleans(static silo => silo.UseLocalhostClustering(Ports.Free(1, [IPAddress.Loopback])[0], 0));
        builder.Services.AddSingleton<IFatalErrorHandler>(fault);
        using IHost host = builder.Build();
        await host.StartAsync();
        IServiceProvider services = host.Services;
        fault.Oracle = services.GetRequiredService<ISiloStatusOracle>();
        IMembershipTable table = services.GetRequiredService<IMembershipTable>();
        MembershipTableData members = await table.ReadAllAsync();
        (MembershipEntry row, string tag) = members.Members.Single();

        row.Status = SiloStatus.Dead;
        Assert.True(await table.UpdateRowAsync(row, tag, members.Version.Next()));
        await services.GetRequiredService<IClusterMembershipService>().Refresh();

        Exception reason = await fault.Reason.WaitAsync(TimeSpan.FromSeconds(30));
        Assert.StartsWith("the other nodes declared it dead", reason.Message, StringComparison.Ordinal);
        await host.StopAsync();
    }
}
