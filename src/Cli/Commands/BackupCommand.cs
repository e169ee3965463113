using System.CommandLine;
using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Cli.Setup;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Storage;
using Diststore.Storage.Files;

namespace Diststore.Cli.Commands;

/// <summary>Writes a backup of a cluster to a file, or verifies a backup.</summary>
internal sealed class BackupCommand : ClusterCommand
{
    private readonly Argument<string?> _file = new("file")
    {
        Description =
            "The file to write, or - for standard output. In a folder, the name of the file is the current time.",
        HelpName = "FILE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<bool> _overwrite = new("--overwrite") { Description = "Replace an existing file." };
    private readonly Option<int?> _keep = new("--keep")
    {
        Description = "Then delete the oldest backups in the folder, so that N remain.",
        HelpName = "N",
    };

    private readonly Option<bool> _auto = new("--auto")
    {
        Description = "With --keep: make one backup a day, and leave the node room to become a master.",
    };

    private readonly Option<bool> _stored = new("--stored")
    {
        Description = "Only tell the cluster that a backup from a pipe was stored.",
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
        AddParameters(_file, _overwrite, _keep, _auto, _stored, _verify);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string? path = parsed.GetValue(_file);
        int? keep = parsed.GetValue(_keep);
        if (parsed.GetValue(_stored) != (path is null))
        {
            throw new UsageException("give either FILE or --stored");
        }

        bool isFolder = Directory.Exists(path) || Path.EndsInDirectorySeparator(path ?? "");
        if (keep is < 1 || (keep is not null && !isFolder) || (parsed.GetValue(_auto) && keep is null))
        {
            throw new UsageException("--keep needs a number from 1 on, and a folder; --auto needs --keep");
        }

        if (path is null)
        {
            await client.Cluster.ReportBackupStoredAsync(cancellationToken);
            return ExitCode.Success;
        }

        if (parsed.GetValue(_verify))
        {
            if (keep is not null || parsed.GetValue(_overwrite))
            {
                throw new UsageException("--verify cannot be combined with --keep or --overwrite");
            }

            return await VerifyAsync(path, parsed, cancellationToken);
        }

        if (isFolder)
        {
            return await WriteToFolderAsync(client, path, parsed, cancellationToken);
        }

        // OpenOutputAsync returns null for a regular or new file.
        if (await FileNames.OpenOutputAsync(Terminal, path, cancellationToken) is not { } stream)
        {
            path = Path.GetFullPath(path);
            long bytes = await WriteFileAsync(client, path, folder: null, parsed, cancellationToken);
            await client.Cluster.ReportBackupStoredAsync(cancellationToken);
            return await PrintAsync(parsed, new BackupOutput(path, bytes, Deleted: []));
        }

        bool isOutput = stream == Terminal.Output;
        if (isOutput && Terminal.IsOutputTerminal)
        {
            throw new UsageException("the bytes of a backup could control the terminal; redirect them, or name a file");
        }

        await using (isOutput ? null : stream)
        {
            long bytes = await new BackupDownload(client, Terminal).RunAsync(
                stream,
                requireRoom: null,
                cancellationToken
            );

            // On standard output, a summary would become a part of the backup.
            return isOutput ? ExitCode.Success : await PrintAsync(parsed, new BackupOutput(path, bytes, Deleted: []));
        }
    }

    private async Task<int> VerifyAsync(string path, ParseResult parsed, CancellationToken cancellationToken)
    {
        await using Stream file = await FileNames.OpenInputAsync(Terminal, path, "the backup", cancellationToken);
        try
        {
            var (cluster, applied, entries, bytes, madeAt) = await Task.Run(
                    () => RocksStore.Verify(file),
                    cancellationToken
                )
                .WaitAsync(cancellationToken);
            return await PrintAsync(
                parsed,
                new VerifyOutput(cluster, entries, bytes, applied.Sequence, applied.Epoch, madeAt),
                $"{path} is a backup of the cluster {cluster}, made {madeAt.UtcDateTime:s}Z: "
                    + $"{entries:N0} entries up to {applied}, {Bytes.Text(bytes)}."
            );
        }
        catch (InvalidDataException exception)
        {
            throw new CommandFailedException(
                ExitCode.Negative,
                $"{path} is not a complete backup: {exception.Message}"
            );
        }
    }

    private async Task<int> WriteToFolderAsync(
        DiststoreClient client,
        string path,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        var folder = new BackupFolder(path, TimeProvider.System.GetUtcNow());
        using IDisposable locked = folder.Lock();
        if (parsed.GetValue(_auto) && folder.HasBackupOfToday)
        {
            return ExitCode.Success;
        }

        ConfigurationResponse configuration = await client.Cluster.GetConfigurationAsync(cancellationToken);
        long bytes = await WriteFileAsync(client, folder.NewFile, folder, parsed, cancellationToken);
        DurableFiles.Write(BackupFolder.ConfigurationOf(folder.NewFile), Encoding.UTF8.GetBytes(configuration.File));
        if (parsed.GetValue(_keep) is { } keep)
        {
            folder.Rotate(keep, Terminal);
        }

        await client.Cluster.ReportBackupStoredAsync(cancellationToken);
        return await PrintAsync(parsed, new BackupOutput(folder.NewFile, bytes, folder.Deleted));
    }

    private async Task<long> WriteFileAsync(
        DiststoreClient client,
        string file,
        BackupFolder? folder,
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
        var disk = new DriveInfo(Path.GetDirectoryName(target.Content.Name)!);
        if (disk.DriveType == DriveType.Ram)
        {
            throw new UsageException(
                $"{disk} is in memory, so the backup would vanish; name a disk, or - for standard output"
            );
        }

        ServerSettings? settings = SharedOptions.ReadSettings(Shared.FolderOf(parsed));
        Action<long> requireRoom;
        if (parsed.GetValue(_auto))
        {
            long dataBytes = await client.Cluster.GetDataBytesAsync(cancellationToken);
            NodeReserve reserve = NodeReserve.ForMaster(settings, disk, dataBytes);
            requireRoom = count => folder!.MakeRoom(reserve, count);
            requireRoom(dataBytes);
        }
        else
        {
            requireRoom = (await NodeReserve.FindAsync(client, settings, disk, cancellationToken)).RequireRoom;
        }

        long bytes = await new BackupDownload(client, Terminal).RunAsync(
            target.Content,
            requireRoom,
            cancellationToken
        );
        target.Complete(overwrite);
        return bytes;
    }

    private Task<int> PrintAsync(ParseResult parsed, BackupOutput backup)
    {
        string deleted = backup.Deleted.Count > 0 ? $"; {backup.Deleted.Count} older deleted" : "";
        return PrintAsync(parsed, backup, backup.File, $"{backup.File}: {Bytes.Text(backup.Bytes)}{deleted}");
    }
}
