using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;

namespace Diststore.Cli.Operating;

/// <summary>
/// A folder of backups, which are named by their time: <c>diststore-20270102T030405Z.backup</c>. A backup with a future
/// date comes from a wrong clock, and is neither counted nor deleted.
/// </summary>
internal sealed class BackupFolder(string path, DateTimeOffset now)
{
    private const string NameFormat = "'diststore-'yyyyMMdd'T'HHmmss'Z.backup'";

    private readonly DirectoryInfo _folder = new(path);

    /// <summary>The path of a backup that begins now.</summary>
    public string NewFile =>
        Path.Combine(_folder.FullName, now.UtcDateTime.ToString(NameFormat, CultureInfo.InvariantCulture));

    /// <summary>The time of the newest backup, or null.</summary>
    public DateTimeOffset? NewestTime => ListBackups().Select(TimeOf).FirstOrDefault();

    public bool HasBackupOfToday => NewestTime?.UtcDateTime.Date == now.UtcDateTime.Date;

    /// <summary>The paths of the backups that this object has deleted.</summary>
    public List<string> Deleted { get; } = [];

    /// <summary>Returns the path of the configuration that belongs to a backup.</summary>
    public static string ConfigurationOf(string backup) => Path.ChangeExtension(backup, ".conf");

    /// <summary>Keeps other backups out until the result is disposed, and deletes the files of killed ones.</summary>
    public IDisposable Lock()
    {
        if (!_folder.Exists)
        {
            throw new DirectoryNotFoundException($"the folder {_folder.FullName} does not exist; create it first");
        }

        IDisposable locked = LockFile.Take(Path.Combine(_folder.FullName, "diststore.lock"));
        AtomicFile.DeleteIncomplete(Path.Combine(_folder.FullName, "diststore-*.backup"));
        return locked;
    }

    /// <summary>Deletes the oldest backups until that many bytes fit. Deletes none if they can never fit.</summary>
    /// <exception cref="CommandFailedException">The bytes do not fit.</exception>
    public void MakeRoom(NodeReserve reserve, long bytes)
    {
        while (!reserve.HasRoom(bytes))
        {
            FileInfo[] deletable = ListDeletable(keptCount: 1);
            reserve.RequireRoom(bytes - deletable.Sum(static backup => backup.Length));
            if (deletable is [.., var oldest])
            {
                Delete(oldest);
            }
        }
    }

    /// <summary>Deletes all but the newest backups, and reports the further ones that stay.</summary>
    public void Rotate(int keptCount, Terminal terminal)
    {
        Array.ForEach(ListDeletable(keptCount), Delete);
        foreach (FileInfo large in ListBackups().Skip(keptCount))
        {
            terminal.Report(
                $"kept {large}, because the later backups have less than half of its size. "
                    + "If you have deleted that data on purpose, delete this file too"
            );
        }

        int futureCount = _folder.GetFiles().Count(file => TimeOf(file) > now);
        if (futureCount > 0)
        {
            terminal.Report(
                $"{futureCount} backups have a later date than {NewFile}. "
                    + "A clock was wrong, so they were neither counted nor deleted"
            );
        }
    }

    private static DateTimeOffset? TimeOf(FileInfo file) =>
        DateTimeOffset.TryParseExact(
            file.Name,
            NameFormat,
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal,
            out DateTimeOffset time
        )
            ? time
            : null;

    // The newest is first.
    private FileInfo[] ListBackups() =>
        [.. _folder.GetFiles().Where(file => TimeOf(file) <= now).OrderByDescending(TimeOf)];

    // The last large backup stays. Otherwise the backups of an emptied cluster would replace all good ones.
    private FileInfo[] ListDeletable(int keptCount)
    {
        FileInfo[] backups = ListBackups();
        long largestBytes = backups.Select(static backup => backup.Length).DefaultIfEmpty().Max();
        FileInfo? lastLarge = Array.Find(backups, backup => 2 * backup.Length >= largestBytes);
        return [.. backups.Skip(keptCount).Where(backup => backup != lastLarge)];
    }

    private void Delete(FileInfo backup)
    {
        backup.Delete();
        File.Delete(ConfigurationOf(backup.FullName));
        Deleted.Add(backup.FullName);
    }
}
