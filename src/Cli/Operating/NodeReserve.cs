using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Client;

namespace Diststore.Cli.Operating;

/// <summary>Keeps a backup from taking the free space that this machine's node needs on the same file system.</summary>
/// <param name="node">The name of the node.</param>
/// <param name="data">The file system of the node's data.</param>
/// <param name="target">The file system of the backup.</param>
/// <param name="keptBytes">The space that must stay free.</param>
internal sealed class NodeReserve(string node, DriveInfo data, DriveInfo target, long keptBytes)
{
    // If a backup ended just above the reserve, the node's next writes would reach it.
    private const int ReservesKept = 2;

    /// <summary>Asks the cluster for the reserve. Returns null if the backup cannot affect a live node.</summary>
    /// <param name="client">The cluster.</param>
    /// <param name="settings">The settings of this machine, if it has any.</param>
    /// <param name="target">The file system of the backup.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public static async Task<NodeReserve?> FindAsync(
        DiststoreClient client,
        ServerSettings? settings,
        DriveInfo target,
        CancellationToken cancellationToken
    )
    {
        if (settings?.Text["Data:Path"] is not { } path || !Directory.Exists(path))
        {
            return null;
        }

        // .NET cannot identify a file system. Another one of the same size passes here, but not in RequireRoom.
        var data = new DriveInfo(Path.GetFullPath(path));
        if (data.TotalSize != target.TotalSize)
        {
            return null;
        }

        ClusterState cluster = await client.Cluster.GetAsync(cancellationToken);
        NodeState? local = cluster.Nodes.FirstOrDefault(node => node.Name == settings.Name);
        return local is null ? null : new NodeReserve(local.Name, data, target, ReservesKept * local.ReserveBytes);
    }

    /// <summary>Throws unless the node keeps enough free space after a write of that size.</summary>
    /// <exception cref="CommandFailedException">The backup must stop.</exception>
    public void RequireRoom(int bytes)
    {
        long freeBytes = Math.Max(data.AvailableFreeSpace, target.AvailableFreeSpace);
        if (freeBytes - bytes < keptBytes)
        {
            throw new CommandFailedException(
                ExitCode.File,
                $"no backup was made, because it would leave less than {Bytes.Text(keptBytes)} free on the disk of "
                    + $"the node {node}, which could stop writes. Back up to another disk, or delete older backups "
                    + "and keep fewer"
            );
        }
    }
}
