using System.Reflection;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Client.Tests;

/// <summary>Applications must be able to mock every call, and to create every result.</summary>
public sealed class MockingTests
{
    private const BindingFlags Own = BindingFlags.Instance | BindingFlags.DeclaredOnly;

    private static readonly Type[] Mockable =
    [
        typeof(DiststoreClient),
        typeof(DiststoreLease),
        typeof(ClusterOperations),
        typeof(NodeOperations),
    ];

    [Fact]
    public void Every_call_can_be_overridden()
    {
        foreach (Type type in Mockable)
        {
            Assert.True(type.GetConstructor(Own | BindingFlags.NonPublic, [])?.IsFamily, type.Name);
            Assert.DoesNotContain(type.GetMethods(Own | BindingFlags.Public), static method =>
                !method.IsVirtual || method.IsFinal
            );
        }
    }

    [Fact]
    public void Every_result_and_exception_has_a_public_constructor()
    {
        // WriteCondition is an argument, and has factory methods.
        IEnumerable<Type> types = typeof(DiststoreClient).Assembly.ExportedTypes.Except([
            .. Mockable,
            typeof(WriteCondition),
        ]);

        Assert.DoesNotContain(types, static type => type.IsClass && !type.IsAbstract && type.GetConstructors() is []);
        Assert.Equal("gone", new DiststoreRequestException("") { Problem = "gone" }.Problem);
    }

    [Fact]
    public void A_registered_mock_replaces_the_client()
    {
        using var mock = new MockClient();
        var services = new ServiceCollection();
        services.AddDiststoreClient();
        services.AddSingleton<DiststoreClient>(mock);

        using ServiceProvider provider = services.BuildServiceProvider();
        Assert.Same(mock, provider.GetRequiredService<DiststoreClient>());
    }

    private sealed class MockClient : DiststoreClient;
}
