using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Client;

namespace Diststore.Cli.Operating;

/// <summary>Keeps a large file from taking the free space that this machine's node needs on the same disk.</summary>
/// <param name="data">The file system of the node's data.</param>
/// <param name="target">The file system of the file.</param>
/// <param name="keptBytes">The space that must stay free.</param>
internal sealed class NodeReserve(DriveInfo data, DriveInfo target, long keptBytes)
{
    // If a backup ended just above the reserve, the node's next writes would reach it.
    private const int ReservesKept = 2;

    /// <summary>Asks the cluster for the reserve. Returns null if the file cannot affect a live node.</summary>
    public static async Task<NodeReserve?> FindAsync(
        DiststoreClient client,
        ServerSettings? settings,
        DriveInfo target,
        CancellationToken cancellationToken
    )
    {
        if (FindSharedDisk(settings, target) is not { } data)
        {
            return null;
        }

        ClusterState cluster = await client.Cluster.GetAsync(cancellationToken);
        NodeState? local = cluster.Nodes.FirstOrDefault(node => node.Name == settings!.Node.Name);
        return local is null ? null : new NodeReserve(data, target, ReservesKept * local.ReserveBytes);
    }

    /// <summary>
    /// Returns the room that the node needs as a master (docs/reference/limits.md), even if it is down. On another
    /// disk, which can be that of the system, a tenth stays free.
    /// </summary>
    public static NodeReserve ForMaster(ServerSettings? settings, DriveInfo target, long dataBytes) =>
        FindSharedDisk(settings, target) is { } data
            ? new NodeReserve(data, target, keptBytes: (4 * dataBytes) + (1 << 30))
            : new NodeReserve(target, target, keptBytes: target.TotalSize / 10);

    public bool HasRoom(long bytes) =>
        Math.Max(data.AvailableFreeSpace, target.AvailableFreeSpace) - bytes >= keptBytes;

    /// <exception cref="CommandFailedException">The backup must stop.</exception>
    public void RequireRoom(long bytes)
    {
        if (!HasRoom(bytes))
        {
            throw new CommandFailedException(
                ExitCode.File,
                $"no backup was made, because it would leave less than the {Bytes.Text(keptBytes)} free that this "
                    + "machine needs. Back up to another disk, or delete other files"
            );
        }
    }

    private static DriveInfo? FindSharedDisk(ServerSettings? settings, DriveInfo target)
    {
        if (settings is null or { IsGateway: true })
        {
            return null;
        }

        // A data folder that this process cannot see may be on the same disk.
        string? path = settings.Data.Path;
        DriveInfo data = Directory.Exists(path) ? new DriveInfo(Path.GetFullPath(path)) : target;

        // .NET cannot identify a file system. Another one of the same size passes here, but not in HasRoom.
        return data.TotalSize == target.TotalSize ? data : null;
    }
}
