using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Client;

namespace Diststore.Cli.Operating;

/// <summary>Keeps a large file from taking the free space that this machine's node needs on the same disk.</summary>
/// <param name="target">The file system of the file.</param>
/// <param name="keptBytes">The space that must stay free.</param>
internal sealed class NodeReserve(DriveInfo target, long keptBytes)
{
    private const int MaxComparisons = 100;

    // If a backup ended just above the reserve, the node's next writes would reach it.
    private const int ReservesKept = 2;

    /// <summary>The bytes that the file can still take.</summary>
    public long RoomBytes => target.AvailableFreeSpace - keptBytes;

    /// <summary>Asks the cluster for the reserve. It is zero if the file cannot affect a live node.</summary>
    public static async Task<NodeReserve> FindAsync(
        DiststoreClient client,
        ServerSettings? settings,
        DriveInfo target,
        CancellationToken cancellationToken
    )
    {
        if (!IsDiskOfNode(settings, target))
        {
            return new NodeReserve(target, keptBytes: 0);
        }

        ClusterState cluster = await client.Cluster.GetAsync(cancellationToken);
        NodeState? local = cluster.Nodes.FirstOrDefault(node => node.Name == settings!.Node.Name);
        return new NodeReserve(target, ReservesKept * (local?.ReserveBytes ?? 0));
    }

    /// <summary>
    /// Returns the room that the node needs as a master (docs/reference/limits.md), even if it is down. On another
    /// disk, which can be that of the system, a tenth stays free.
    /// </summary>
    public static NodeReserve ForMaster(ServerSettings? settings, DriveInfo target, long dataBytes) =>
        new(target, IsDiskOfNode(settings, target) ? (4 * dataBytes) + (1 << 30) : target.TotalSize / 10);

    // Some network file systems report no free space at all, so only a reserve can refuse a file.
    public bool HasRoom(long bytes) => keptBytes == 0 || bytes <= RoomBytes;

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

    private static bool IsDiskOfNode(ServerSettings? settings, DriveInfo target)
    {
        if (settings is null or { IsGateway: true })
        {
            return false;
        }

        // A data folder that this process cannot see may be on the same disk.
        string? path = settings.Data.Path;
        DriveInfo data = Directory.Exists(path) ? new DriveInfo(Path.GetFullPath(path)) : target;

        // Only two folders of one disk have exactly the same free space, unless a write comes between the readings.
        // Device numbers would not tell: subvolumes and a container's layers have their own.
        return Enumerable.Range(0, MaxComparisons).Any(_ => data.AvailableFreeSpace == target.AvailableFreeSpace);
    }
}
