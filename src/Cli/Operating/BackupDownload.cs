using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Operating;

/// <summary>Downloads a backup of a cluster.</summary>
/// <param name="client">The cluster.</param>
/// <param name="progress">Receives the number of bytes so far.</param>
/// <param name="reserve">The reserve of a node on the same file system, if any.</param>
internal sealed class BackupDownload(DiststoreClient client, Action<long> progress, NodeReserve? reserve)
{
    private const int BufferBytes = 256 * 1024;
    private const string IncompleteMessage = "the backup is incomplete";

    /// <summary>Writes the backup to a stream and returns its size.</summary>
    /// <exception cref="CommandFailedException">The backup is incomplete, or has no room.</exception>
    public async Task<long> RunAsync(Stream to, CancellationToken cancellationToken)
    {
        await using Stream from = await client.Cluster.OpenBackupAsync(cancellationToken);
        using var checksum = new BackupChecksum();
        byte[] buffer = new byte[BufferBytes];
        long totalBytes = 0;
        while (true)
        {
            int bytesRead = await ServerContent.ReadAsync(from, buffer, IncompleteMessage, cancellationToken);
            if (bytesRead == 0)
            {
                break;
            }

            reserve?.RequireRoom(bytesRead);
            checksum.Append(buffer.AsSpan(0, bytesRead));
            await to.WriteAsync(buffer.AsMemory(0, bytesRead), cancellationToken);
            totalBytes += bytesRead;
            progress(totalBytes);
        }

        if (!checksum.IsComplete())
        {
            throw new CommandFailedException(ExitCode.Unavailable, $"{IncompleteMessage}: its end is missing");
        }

        return totalBytes;
    }
}
