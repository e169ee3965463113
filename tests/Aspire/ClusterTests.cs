using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using Diststore.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.Aspire.Tests;

/// <summary>Starts <c>samples/Aspire</c> with its real nodes.</summary>
[Trait("Category", "nightly")]
public sealed class ClusterTests
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromMinutes(5);

    [Fact]
    public async Task An_application_counts_on_after_the_primary_has_changed()
    {
        using var timeout = new CancellationTokenSource(s_timeout);
        await using DistributedApplication sample = await StartAsync(static _ => { }, timeout.Token);
        using HttpClient visits = sample.CreateHttpClient("visits");
        Assert.Equal("visit 1", await visits.GetStringAsync("/", timeout.Token));

        // The dashboard has one link, to the page.
        ResourceEvent node = await sample.ResourceNotifications.WaitForResourceHealthyAsync("store-nodes", timeout.Token);
        Assert.Contains("<html", await visits.GetStringAsync(Assert.Single(node.Snapshot.Urls).Url, timeout.Token), StringComparison.Ordinal);

        HostApplicationBuilder program = Host.CreateEmptyApplicationBuilder(new HostApplicationBuilderSettings());
        program.Configuration["ConnectionStrings:store"] = await sample.GetConnectionStringAsync("store", timeout.Token);
        program.Services.AddDiststoreClient("store");
        using IHost host = program.Build();
        DiststoreClient client = host.Services.GetRequiredService<DiststoreClient>();
        string primary = (await client.Cluster.GetAsync(timeout.Token)).Partitions[0].Primary;
        await Diststore.Tests.Eventually.TrueAsync(async () => (await client.Cluster.GetAsync(timeout.Token)).Partitions[0].InSync.Count == 2);
        await client.Cluster.StepDownAsync(primary, timeout.Token);

        Assert.Equal("visit 2", await visits.GetStringAsync("/", timeout.Token));
        Assert.Equal("2", (await client.GetAsync("visits", ReadOptions.Strong, timeout.Token))?.GetText());
    }

    [Fact]
    public async Task Data_with_a_path_is_still_there_at_a_start_with_another_number_of_nodes()
    {
        using var timeout = new CancellationTokenSource(2 * s_timeout);
        using var data = new Diststore.Tests.TempDirectory();
        foreach ((int before, int nodes) in ((int[])[3, 1, 4]).Index())
        {
            await using DistributedApplication sample = await StartAsync(store => store.WithNodes(nodes).WithDataPath(data.Path), timeout.Token);
            using HttpClient visits = sample.CreateHttpClient("visits");

            Assert.Equal($"visit {before + 1}", await visits.GetStringAsync("/", timeout.Token));
        }
    }

    private static async Task<DistributedApplication> StartAsync(Action<IResourceBuilder<DiststoreResource>> configure, CancellationToken cancellation)
    {
        IDistributedApplicationTestingBuilder builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.AppHost>(cancellation);
        builder.Services.AddLogging(static logging => logging.AddFilter("Microsoft.Extensions.Diagnostics.HealthChecks", LogLevel.None));
        configure(builder.CreateResourceBuilder(builder.Resources.OfType<DiststoreResource>().Single()));
        DistributedApplication sample = await builder.BuildAsync(cancellation);
        await sample.StartAsync(cancellation);
        await sample.ResourceNotifications.WaitForResourceHealthyAsync("visits", cancellation);
        return sample;
    }
}
