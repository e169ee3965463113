using System.Diagnostics;
using Diststore.Extensions.Caching;
using Diststore.Extensions.Tests.Caching;
using Diststore.Testing;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Extensions.Tests.Hybrid;

/// <summary>Processes with a hybrid cache.</summary>
internal static class HybridHosts
{
    /// <summary>The time after which a test fails.</summary>
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    public static CacheHost Start(DiststoreTestNode node, Action<DiststoreHybridCacheOptions>? configure = null, TimeProvider? time = null) =>
        new(node, services => services.AddDiststoreHybridCache(options =>
        {
            // For a busy machine.
            options.Cluster.Timeout = TimeSpan.FromSeconds(30);
            options.MaxFillWait = TimeSpan.FromMinutes(1);
            configure?.Invoke(options);
        }), time);
}
