using System.Globalization;
using System.Text.RegularExpressions;
using Diststore.Cli.Transfer;

namespace Diststore.Cli.Operating;

/// <summary>A folder of backups, which are named by their time: <c>diststore-20270102T030405Z.backup</c>.</summary>
internal static partial class BackupFolder
{
    // A backup in progress is written to all the time.
    private static readonly TimeSpan AbandonedAfter = TimeSpan.FromDays(1);

    /// <summary>Returns the path of a backup that begins now.</summary>
    public static string FileAt(string folder, DateTimeOffset now) =>
        Path.Combine(
            Path.GetFullPath(folder),
            string.Create(CultureInfo.InvariantCulture, $"diststore-{now.UtcDateTime:yyyyMMdd'T'HHmmss'Z'}.backup")
        );

    /// <summary>
    /// Deletes the oldest backups, except for a number to keep, and what killed processes have left. Backups with a
    /// future date come from a wrong clock. They are neither deleted nor counted.
    /// </summary>
    /// <param name="file">The newest backup. It is never deleted.</param>
    /// <param name="keep">The number of backups to keep.</param>
    /// <param name="now">The time.</param>
    /// <returns>The deleted backups, and the number of those with a future date.</returns>
    public static (IReadOnlyList<string> Deleted, int Later) Rotate(string file, int keep, DateTimeOffset now)
    {
        string folder = Path.GetDirectoryName(file)!;
        string latest = FileAt(folder, now);
        ILookup<bool, string> backups = Directory
            .EnumerateFiles(folder)
            .Where(static path => Name().IsMatch(Path.GetFileName(path)))
            .ToLookup(path => string.CompareOrdinal(path, latest) > 0);
        string[] old =
        [
            .. backups[false].OrderDescending(StringComparer.Ordinal).Skip(keep).Where(path => path != file),
        ];
        IEnumerable<string> abandoned = Directory
            .EnumerateFiles(folder, $"diststore-*.backup.*{AtomicFile.PartialEnding}")
            .Where(path => File.GetLastWriteTimeUtc(path) < now.UtcDateTime - AbandonedAfter);
        Array.ForEach([.. old, .. abandoned], File.Delete);
        return (old, backups[true].Count());
    }

    [GeneratedRegex(@"^diststore-\d{8}T\d{6}Z\.backup$")]
    private static partial Regex Name();
}
