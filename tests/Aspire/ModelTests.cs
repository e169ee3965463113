using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace Diststore.Aspire.Tests;

public sealed class ModelTests
{
    [Fact]
    public void The_connection_string_has_all_nodes_and_their_number_is_limited()
    {
        IResourceBuilder<DiststoreResource> store = Builder().AddDiststore("store").WithNodes(3);

        Assert.Throws<ArgumentOutOfRangeException>(() => store.WithNodes(0));
        Assert.Throws<ArgumentOutOfRangeException>(() => store.WithNodes(33));
        Assert.Equal(3, store.Resource.ConnectionStringExpression.ValueExpression.Split(',').Distinct().Count());
    }

    [Fact]
    public void A_published_application_takes_the_addresses_of_an_existing_cluster()
    {
        IDistributedApplicationBuilder builder = Builder("--operation", "publish");

        DiststoreResource store = builder.AddDiststore("store").WithNodes(3).WithDataPath("data").Resource;

        Assert.Equal("{store-addresses.value}", store.ConnectionStringExpression.ValueExpression);
        Assert.Empty(builder.Resources.OfType<ExecutableResource>());
    }

    [Fact]
    public void An_AppHost_without_the_package_is_told_to_reference_it()
    {
        IDistributedApplicationBuilder builder = DistributedApplication.CreateBuilder(
            new DistributedApplicationOptions { AssemblyName = typeof(ModelTests).Assembly.GetName().Name, DisableDashboard = true });

        var error = Assert.Throws<InvalidOperationException>(() => builder.AddDiststore("store"));

        Assert.Contains("Diststore.Aspire.Hosting", error.Message, StringComparison.Ordinal);
    }

    private static IDistributedApplicationBuilder Builder(params string[] arguments) => DistributedApplication.CreateBuilder(
        new DistributedApplicationOptions { AssemblyName = "AppHost", Args = arguments, DisableDashboard = true });
}
