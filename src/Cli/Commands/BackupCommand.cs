using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Cli.Setup;
using Diststore.Cli.Transfer;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Writes a backup of a cluster to a file, or verifies a backup.</summary>
internal sealed class BackupCommand : ClusterCommand
{
    private readonly Argument<string> _file = new("file")
    {
        Description =
            "The file to write, or - for standard output. In a folder, the name of the file is the current time.",
        HelpName = "FILE",
    };

    private readonly Option<bool> _overwrite = new("--overwrite") { Description = "Replace an existing file." };
    private readonly Option<int?> _keep = new("--keep")
    {
        Description = "Then delete the oldest backups in the folder, so that N remain.",
        HelpName = "N",
    };

    private readonly Option<bool> _verify = new("--verify")
    {
        Description = "Verify FILE and describe its content. Exit code 1: it is damaged.",
    };

    public BackupCommand(SharedOptions shared)
        : base(
            "backup",
            "Write a consistent backup of the cluster to a file. Writes continue in the meantime.",
            shared,
            "diststore backup monday.backup",
            "diststore backup /var/backups/diststore/ --keep 7",
            "diststore backup --verify monday.backup"
        )
    {
        AddParameters(_file, _overwrite, _keep, _verify);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string path = parsed.GetRequiredValue(_file);
        int? keep = parsed.GetValue(_keep);
        if (parsed.GetValue(_verify))
        {
            if (keep is not null || parsed.GetValue(_overwrite))
            {
                throw new UsageException("--verify cannot be combined with --keep or --overwrite");
            }

            return await VerifyAsync(path, OutputOf(parsed), cancellationToken);
        }

        bool isFolder = Directory.Exists(path) || Path.EndsInDirectorySeparator(path);
        if (keep is < 1 || (keep is not null && !isFolder))
        {
            throw new UsageException("--keep needs a number from 1 on, and a folder");
        }

        string file = isFolder ? BackupFolder.PathForTime(path, TimeProvider.System.GetUtcNow()) : path;
        long bytes;
        Stream? stream = await FileNames.OpenOutputAsync(Terminal, file, cancellationToken);
        if (stream == Terminal.Output)
        {
            if (Terminal.IsOutputTerminal)
            {
                throw new UsageException(
                    "the bytes of a backup could control the terminal; redirect them, or name a file"
                );
            }

            // Prints no summary, because the summary would become a part of the backup.
            await DownloadAsync(client, stream, reserve: null, cancellationToken);
            return ExitCode.Success;
        }

        if (stream is not null)
        {
            await using (stream)
            {
                bytes = await DownloadAsync(client, stream, reserve: null, cancellationToken);
            }
        }
        else
        {
            // OpenOutputAsync returns null for a regular or new file. Such a file is replaced or created only when the
            // backup is complete.
            file = Path.GetFullPath(file);
            bytes = await WriteFileAsync(client, file, parsed, cancellationToken);
        }

        IReadOnlyList<string> deleted = keep is { } count ? DeleteOldBackups(file, count) : [];
        string deletedText = deleted.Count > 0 ? $"; {deleted.Count} older deleted" : "";
        string table = $"{file}: {Bytes.Text(bytes)}{deletedText}";
        return await PrintAsync(parsed, new BackupOutput(file, bytes, deleted), file, table);
    }

    private async Task<long> WriteFileAsync(
        DiststoreClient client,
        string file,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        bool overwrite = parsed.GetValue(_overwrite);
        // Checks the target of a symbolic link: a link to a file that does not exist yet needs no --overwrite.
        if (!overwrite && File.Exists(FileNames.FollowLinks(file)))
        {
            throw new UsageException($"{file} exists; use --overwrite to replace it");
        }

        await using var target = new AtomicFile(file);
        string folder = Path.GetDirectoryName(FileNames.FollowLinks(file))!;
        var disk = new DriveInfo(folder);
        if (disk.DriveType == DriveType.Ram)
        {
            throw new UsageException(
                $"{folder} is in memory, so the backup would vanish; name a disk, or - for standard output"
            );
        }

        ServerSettings? settings = SharedOptions.ReadSettings(Shared.FolderOf(parsed));
        NodeReserve? reserve = await NodeReserve.FindAsync(client, settings, disk, cancellationToken);
        long bytes = await DownloadAsync(client, target.Content, reserve, cancellationToken);
        target.Complete(overwrite);
        return bytes;
    }

    private IReadOnlyList<string> DeleteOldBackups(string newestFile, int keep)
    {
        RotationResult rotation = BackupFolder.Rotate(newestFile, keep, TimeProvider.System.GetUtcNow());
        if (rotation.FutureDated > 0)
        {
            Terminal.Report(
                $"{rotation.FutureDated} backups have a later date than {newestFile}. "
                    + "A clock was wrong, so they were neither counted nor deleted"
            );
        }

        return rotation.Deleted;
    }

    private async Task<int> VerifyAsync(string file, OutputKind output, CancellationToken cancellationToken)
    {
        BackupReport content = await new Daemon(Terminal).VerifyAsync(file, cancellationToken);
        await Terminal.Text.WriteLineAsync(
            output == OutputKind.Json ? content.Json : $"{file} is {content.Description}."
        );
        return ExitCode.Success;
    }

    private async Task<long> DownloadAsync(
        DiststoreClient client,
        Stream to,
        NodeReserve? reserve,
        CancellationToken cancellationToken
    )
    {
        using var progress = new ProgressLine(Terminal);
        return await new BackupDownload(client, progress.ReportBytes, reserve).RunAsync(to, cancellationToken);
    }
}
