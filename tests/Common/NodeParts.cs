using System.Runtime.CompilerServices;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication;

namespace Diststore.Tests.Common;

/// <summary>Reaches the private parts of a node, so that a test need not wait for their periods.</summary>
internal static class NodeParts
{
    public static IEnumerable<string> StoreWarnings(this Node node) => RoleManagerOf(node).Scrubber.Warnings;

    public static Task CollectTombstonesAsync(this Node node) =>
        ContextOf(node).InvokeAsync(CleanupOf(node).CollectTombstonesAsync);

    public static Task PurgeIdempotencyRecordsAsync(this Node node) =>
        ContextOf(node)
            .InvokeAsync(async () =>
            {
                if (RoleManagerOf(node).Primary is { } primary)
                {
                    await primary.IdempotencyExpiry.ExpireAsync();
                }

                await CleanupOf(node).PurgeIdempotencyRecordsAsync();
            });

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_context")]
    private static extern ref NodeContext ContextOf(Node node);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_roleManager")]
    private static extern ref RoleManager RoleManagerOf(Node node);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_cleanup")]
    private static extern ref PeriodicCleanup CleanupOf(Node node);
}
