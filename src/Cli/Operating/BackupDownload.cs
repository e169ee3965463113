using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Storage.Backups;
using Diststore.Storage.Files;

namespace Diststore.Cli.Operating;

/// <summary>Downloads a backup of a cluster.</summary>
internal sealed class BackupDownload(DiststoreClient client, Terminal terminal)
{
    private const int BufferBytes = 256 * 1024;

    // One large fsync at the end could stall the disk of a master, which would then be replaced.
    private const int FsyncBytes = 8 << 20;
    private const string IncompleteMessage = "the backup is incomplete";

    /// <summary>Writes the backup and returns its size. Each write first passes <c>requireRoom</c>.</summary>
    /// <exception cref="CommandFailedException">The backup is incomplete, or has no room.</exception>
    public async Task<long> RunAsync(Stream to, Action<long>? requireRoom, CancellationToken cancellationToken)
    {
        await using Stream from = await client.Cluster.OpenBackupAsync(cancellationToken);
        using var progress = new ProgressLine(terminal);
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
            progress.ReportBytes(totalBytes);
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
