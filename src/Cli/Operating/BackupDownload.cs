using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Storage.Files;

namespace Diststore.Cli.Operating;

/// <summary>Downloads a backup of a cluster.</summary>
/// <param name="client">The cluster.</param>
/// <param name="progress">Receives the number of bytes so far.</param>
/// <param name="requireRoom">Throws unless the disk has room for that many further bytes.</param>
internal sealed class BackupDownload(DiststoreClient client, Action<long> progress, Action<long>? requireRoom)
{
    private const int BufferBytes = 256 * 1024;

    // One large fsync at the end could stall the disk of a master, which would then be replaced.
    private const int FsyncBytes = 8 << 20;
    private const string IncompleteMessage = "the backup is incomplete";

    /// <summary>Writes the backup to a stream and returns its size.</summary>
    /// <exception cref="CommandFailedException">The backup is incomplete, or has no room.</exception>
    public async Task<long> RunAsync(Stream to, CancellationToken cancellationToken)
    {
        await using Stream from = await client.Cluster.OpenBackupAsync(cancellationToken);
        using var checksum = new BackupChecksum();
        byte[] buffer = new byte[BufferBytes];
        long totalBytes = 0;
        long fsyncedBytes = 0;
        while (true)
        {
            int bytesRead = await ServerContent.ReadAsync(from, buffer, IncompleteMessage, cancellationToken);
            if (bytesRead == 0)
            {
                break;
            }

            requireRoom?.Invoke(bytesRead);
            checksum.Append(buffer.AsSpan(0, bytesRead));
            await to.WriteAsync(buffer.AsMemory(0, bytesRead), cancellationToken);
            totalBytes += bytesRead;
            progress(totalBytes);
            if (to is FileStream file && totalBytes - fsyncedBytes >= FsyncBytes)
            {
                DurableFiles.Fsync(file.SafeFileHandle, file.Name);
                fsyncedBytes = totalBytes;
            }
        }

        if (!checksum.IsComplete())
        {
            throw new CommandFailedException(ExitCode.Unavailable, $"{IncompleteMessage}: its end is missing");
        }

        return totalBytes;
    }
}
