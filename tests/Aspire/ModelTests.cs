using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace Diststore.Aspire.Tests;

public sealed class ModelTests
{
    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 1)]
    [InlineData(3, 3)]
    [InlineData(4, 3)]
    [InlineData(7, 5)]
    public void An_odd_number_of_nodes_keeps_the_membership(int nodes, int voters)
    {
        DiststoreResource store = Builder().AddDiststore("store").WithNodes(nodes).Resource;

        Assert.Equal(nodes, store.ConnectionStringExpression.ValueExpression.Split(',').Length);
        Assert.Equal(voters, store.Voters.ValueExpression.Split(',').Length);
    }

    [Fact]
    public void The_number_of_nodes_is_limited_and_does_not_shrink()
    {
        IResourceBuilder<DiststoreResource> store = Builder().AddDiststore("store").WithNodes(3);

        Assert.Throws<ArgumentOutOfRangeException>(() => store.WithNodes(2));
        Assert.Throws<ArgumentOutOfRangeException>(() => store.WithNodes(33));
        Assert.Equal(3, store.Resource.Nodes.Count);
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

    [Fact]
    public void A_damaged_file_of_a_port_is_named()
    {
        using var folder = new Diststore.Tests.TempDirectory();
        string file = folder["file"];
        File.WriteAllText(file, "");
        var error = Assert.Throws<InvalidDataException>(() => DiststoreBuilderExtensions.ReadPort(file));
        Assert.Contains(file, error.Message, StringComparison.Ordinal);
        File.WriteAllText(file, "50123");
        Assert.Equal(50123, DiststoreBuilderExtensions.ReadPort(file));
    }

    private static IDistributedApplicationBuilder Builder(params string[] arguments) => DistributedApplication.CreateBuilder(
        new DistributedApplicationOptions { AssemblyName = "AppHost", Args = arguments, DisableDashboard = true });
}
