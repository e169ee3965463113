using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Cli.Operating;

/// <summary>
/// Selects the entries of a backup that clients could read, with the pages of collections. It must get all entries in
/// the order of the backup, in which the system keys come first. Not thread-safe.
/// </summary>
/// <param name="now">The time by which keys have expired.</param>
internal sealed class LiveEntries(DateTimeOffset now)
{
    private PendingFlushes _flushes = PendingFlushes.None;

    /// <summary>Returns whether the next entry is selected.</summary>
    public bool Includes(Entry entry)
    {
        if (entry.Key == PendingFlushes.Key)
        {
            _flushes = PendingFlushes.Decode(entry.Value);
        }

        bool isData = !SystemKeys.IsSystem(entry.Key) || SystemKeys.IsPage(entry.Key);
        return isData && !entry.HasExpired(now) && !_flushes.Hide(entry).IsTombstone;
    }
}
