using System.Globalization;
using System.Text.RegularExpressions;
using Diststore.Cli.Transfer;

namespace Diststore.Cli.Operating;

/// <summary>The result of deleting old backups.</summary>
/// <param name="Deleted">The paths of the deleted backups.</param>
/// <param name="FutureDated">The number of backups with a date in the future.</param>
internal sealed record RotationResult(IReadOnlyList<string> Deleted, int FutureDated);

/// <summary>A folder of backups, which are named by their time: <c>diststore-20270102T030405Z.backup</c>.</summary>
internal static partial class BackupFolder
{
    // A running backup writes constantly. So if a partial file has not changed for this long, its writer has exited.
    private static readonly TimeSpan AbandonedAfter = TimeSpan.FromDays(1);

    /// <summary>Returns the path for a backup that begins at the given time.</summary>
    public static string PathForTime(string folder, DateTimeOffset now) =>
        Path.Combine(
            Path.GetFullPath(folder),
            string.Create(CultureInfo.InvariantCulture, $"diststore-{now.UtcDateTime:yyyyMMdd'T'HHmmss'Z'}.backup")
        );

    /// <summary>
    /// Deletes all but the newest backups, and the partial files that killed processes have left. A backup with a
    /// future date comes from a wrong clock, and is neither deleted nor counted towards <paramref name="keepCount"/>.
    /// </summary>
    /// <param name="newestBackup">The path of the backup that was just written. It is never deleted.</param>
    /// <param name="keepCount">The number of backups to keep.</param>
    /// <param name="now">The time.</param>
    public static RotationResult Rotate(string newestBackup, int keepCount, DateTimeOffset now)
    {
        string folder = Path.GetDirectoryName(newestBackup)!;
        string[] backups = [.. Directory.EnumerateFiles(folder).Where(IsBackup)];

        // The file names sort by time. So a backup is from the past unless its path sorts after pathForNow.
        string pathForNow = PathForTime(folder, now);
        string[] past = [.. backups.Where(path => string.CompareOrdinal(path, pathForNow) <= 0)];
        string[] surplus =
        [
            .. past.OrderDescending(StringComparer.Ordinal).Skip(keepCount).Where(path => path != newestBackup),
        ];
        string[] abandoned =
        [
            .. Directory
                .EnumerateFiles(folder, $"diststore-*.backup.*{AtomicFile.PartialEnding}")
                .Where(path => File.GetLastWriteTimeUtc(path) < now.UtcDateTime - AbandonedAfter),
        ];
        foreach (string path in surplus.Concat(abandoned))
        {
            File.Delete(path);
        }

        return new RotationResult(surplus, FutureDated: backups.Length - past.Length);
    }

    private static bool IsBackup(string path) => BackupName().IsMatch(Path.GetFileName(path));

    [GeneratedRegex(@"^diststore-\d{8}T\d{6}Z\.backup$")]
    private static partial Regex BackupName();
}
