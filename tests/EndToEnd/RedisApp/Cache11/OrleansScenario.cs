using System.Net;
using System.Security.Cryptography;
using Orleans.GrainDirectory;
using StackExchange.Redis;
using static Diststore.RedisApp.Scenarios;

namespace Diststore.RedisApp;

/// <summary>Runs two silos with Orleans' providers for clustering, state, reminders and the grain directory.</summary>
internal static class OrleansScenario
{
    private const int StateBytes = 1 << 20;

    /// <summary>The silos listen on <paramref name="port"/> at addresses of their own.</summary>
    public static async Task RunAsync(ConfigurationOptions redis, int port)
    {
        using IHost first = await StartSiloAsync(redis, IPAddress.Parse("127.1.6.1"), port);
        using IHost second = await StartSiloAsync(redis, IPAddress.Parse("127.1.6.2"), port);
        await ShowSilosAsync(first);

        INotebook notebook = first.Services.GetRequiredService<IGrainFactory>().GetGrain<INotebook>("ann");
        IGrainDirectory directory = first.Services.GetRequiredKeyedService<IGrainDirectory>(
            GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY
        );
        byte[] content = RandomNumberGenerator.GetBytes(StateBytes);
        await notebook.WriteAsync(content);
        GrainAddress? before = await directory.Lookup(notebook.GetGrainId());
        Show("registered", before is not null);

        // Orleans only logs it if the directory's script fails to remove the entry.
        await notebook.DeactivateAsync();
        Show("unregistered", await BecomesTrueAsync(async () => await directory.Lookup(notebook.GetGrainId()) is null));
        byte[] stored = await second
            .Services.GetRequiredService<IGrainFactory>()
            .GetGrain<INotebook>("ann")
            .ReadAsync();
        GrainAddress? after = await directory.Lookup(notebook.GetGrainId());
        Show("activated again", after!.ActivationId != before!.ActivationId, stored.SequenceEqual(content));

        IReminderTable reminders = first.Services.GetRequiredService<IReminderTable>();
        async Task<int> CountRemindersAsync() => (await reminders.ReadRows(0, uint.MaxValue)).Reminders.Count;
        await notebook.RemindAsync("tea");
        Show("reminded", await Notebook.Reminded.Task, await CountRemindersAsync());
        await notebook.ForgetAsync("tea");
        Show("reminder removed", await CountRemindersAsync());

        await notebook.ClearAsync();
        Show("cleared", (await notebook.ReadAsync()).Length);
        await second.StopAsync();
        await ShowSilosAsync(first);
        await first.StopAsync();
    }

    private static async Task<IHost> StartSiloAsync(ConfigurationOptions redis, IPAddress address, int port)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.UseOrleans(silo =>
            silo.ConfigureEndpoints(address, port, gatewayPort: 0)
                .UseRedisClustering(options => options.ConfigurationOptions = redis)
                .AddRedisGrainStorageAsDefault(options => options.ConfigurationOptions = redis)
                .UseRedisReminderService(options => options.ConfigurationOptions = redis)
                .UseRedisGrainDirectoryAsDefault(options => options.ConfigurationOptions = redis)
        );
        IHost host = builder.Build();
        await host.StartAsync();
        return host;
    }

    private static async Task ShowSilosAsync(IHost silo)
    {
        MembershipTableData table = await silo
            .Services.GetRequiredService<IMembershipTable>()
            .ReadAllAsync(CancellationToken.None);
        Show("silos", string.Join(' ', table.Members.Select(static member => member.Item1.Status).Order()));
    }
}
