using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Hosting;
using Diststore.Server.Settings.Sections;
using Diststore.Storage;
using Diststore.Storage.Files;

namespace Diststore.Cli.Operating;

/// <summary>
/// A single node with the data of a backup. Random secrets protect its ports. The node ends with this process. If that
/// is killed, the next one deletes the folder.
/// </summary>
internal sealed class TemporaryNode : IAsyncDisposable
{
    private const int SecretLength = 64;
    private const int RowOverheadBytes = 24;

    private readonly ExternalProgram _daemon;
    private readonly string _folder;
    private readonly IDisposable _lock;
    private readonly CancellationTokenSource _kill = new();
    private readonly TaskCompletionSource<string> _readyLine = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Task _running = Task.CompletedTask;

    /// <summary>Creates an empty folder in the user's cache. In /var/tmp, another user could plant links.</summary>
    public TemporaryNode(Terminal terminal)
    {
        string home = Environment.GetFolderPath(Environment.SpecialFolder.UserProfile);
        string cache = Path.GetFullPath(terminal.GetVariable("XDG_CACHE_HOME") ?? Path.Combine(home, ".cache"));
        DurableFiles.CreateFolder(cache);
        _folder = Path.Combine(cache, "diststore-restore");
        _lock = LockFile.Take($"{_folder}.lock");
        if (Directory.Exists(_folder))
        {
            Directory.Delete(_folder, recursive: true);
        }

        DurableFiles.CreateFolder(_folder, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        _daemon = new ExternalProgram(terminal, Daemon.ProgramName) { Configure = Isolate, ReadOutput = ReadLogAsync };
    }

    /// <summary>The file system of the node's data.</summary>
    public DriveInfo Disk => new(_folder);

    /// <summary>The node's access token.</summary>
    public string Token { get; } = RandomNumberGenerator.GetHexString(SecretLength);

    /// <summary>Builds the node's store from a backup of the named cluster, without expired and flushed keys.</summary>
    /// <exception cref="CommandFailedException">The room is too small.</exception>
    /// <exception cref="StoreOpenException">The backup is damaged, or of another cluster.</exception>
    public void Restore(
        Stream backup,
        string cluster,
        DateTimeOffset now,
        long roomBytes,
        CancellationToken cancellationToken
    )
    {
        var options = new RocksStoreOptions
        {
            Path = Path.Combine(_folder, "data"),
            ClusterId = new NodeClusterOptions().Id,
            TimeProvider = TimeProvider.System,
        };
        long neededBytes = 0;
        var live = new LiveEntries(now);
        RocksStore.Restore(new BufferedStream(backup), options, cluster, Keeps);
        if (neededBytes > roomBytes)
        {
            throw new CommandFailedException(
                ExitCode.File,
                $"{Disk} has no room for {Bytes.Text(neededBytes)}; set XDG_CACHE_HOME to a folder on another disk"
            );
        }

        // The node must have nothing to clean up. Deleting expired keys would take more room, and the task of an
        // unacked pop would bring back a key after the preview.
        bool Keeps(Entry entry)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (!live.Includes(entry))
            {
                return false;
            }

            // A key has up to three rows, and a compaction can double them. Beyond the room, this only counts.
            neededBytes += 2L * (entry.Value!.Length + (3 * (entry.Key.Length + RowOverheadBytes)));
            return neededBytes <= roomBytes;
        }
    }

    /// <summary>
    /// Starts the node. Its clock begins at the cluster's time <paramref name="now"/>, and so is never ahead of that.
    /// Otherwise live keys could expire in this node, and <c>--replace</c> would delete them in the cluster.
    /// </summary>
    public async Task<NodeAddresses> StartAsync(DateTimeOffset now, CancellationToken cancellationToken)
    {
        string[] arguments =
        [
            "--exit-with-input",
            "--data=data",
            "--name=backup",
            "--http-port=0",
            $"--time={Rfc3339.Format(now)}",
            "--Diststore:Data:CacheBytes=32MiB",
            "--Diststore:LocalCache:MaxBytes=1MiB",
        ];
        _running = _daemon.RunAsync(arguments, _kill.Token);
        await Task.WhenAny(_readyLine.Task, _running).WaitAsync(cancellationToken);
        if (!_readyLine.Task.IsCompleted)
        {
            await _running; // throws the node's own error, if it has failed
            throw new CommandFailedException(ExitCode.Unavailable, "the temporary node was stopped");
        }

        return JsonSerializer.Deserialize(await _readyLine.Task, OutputJson.Default.NodeAddresses)!;
    }

    /// <summary>Kills the node, and deletes its folder.</summary>
    public async ValueTask DisposeAsync()
    {
        await _kill.CancelAsync();

        // An earlier end of the node has failed the command already.
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Directory.Delete(_folder, recursive: true);
        _lock.Dispose();
        _kill.Dispose();
    }

    // With inherited settings, the node could join the cluster.
    private void Isolate(ProcessStartInfo start)
    {
        start.WorkingDirectory = _folder;
        start.RedirectStandardInput = true; // for --exit-with-input: the pipe closes when this process ends
        foreach (string name in start.Environment.Keys.ToArray())
        {
            if (name.StartsWith("Diststore", StringComparison.OrdinalIgnoreCase))
            {
                start.Environment.Remove(name);
            }
        }

        start.Environment["Diststore__Security__Tokens"] = Token;
        start.Environment["Diststore__Security__ClusterKey"] = RandomNumberGenerator.GetHexString(SecretLength);
        start.Environment["DOTNET_EnableDiagnostics"] = "0"; // a killed process would leave sockets in /tmp
    }

    private async Task<string> ReadLogAsync(StreamReader log)
    {
        while (await log.ReadLineAsync() is { } line)
        {
            if (line.StartsWith("{\"url\":", StringComparison.Ordinal))
            {
                _readyLine.TrySetResult(line);
            }
        }

        return "";
    }
}
