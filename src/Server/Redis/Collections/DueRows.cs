using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Blocking;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Collections;

/// <summary>A page with all pages below it.</summary>
internal readonly record struct Subtree(int TreeIndex, long Number, int Height);

/// <summary>
/// The work that commands leave for later, because it grows with the size of a collection. A due row describes the rest
/// of its work. Each step does a part, and rewrites or deletes the row in the same batch.
/// </summary>
internal static class DueRows
{
    private const int MaxPagesPerStep = 256;
    private const int MaxIndexRowsPerStep = 256;

    // The name of the work that cleans the index of a sorted set. A dropped tree has an empty name. Any other name is
    // the id of some subtrees that were cut off.
    private const string IndexWork = "index";

    /// <summary>Has the pages of subtrees deleted.</summary>
    public static void AddSubtrees(KeySpace keys, string treeId, List<Subtree> subtrees) =>
        PutSubtrees(keys, InternalKeys.DueRow(treeId, keys.NewId()), subtrees);

    /// <summary>Has the stale rows of a sorted set's index removed.</summary>
    public static void AddIndexCleaning(KeySpace keys, string treeId)
    {
        // A pass that is under way goes on, or it might never reach the end. Another pass follows it.
        string key = InternalKeys.DueRow(treeId, IndexWork);
        byte[]? row = keys.ValueOf(key);
        long cursor = row is null ? 0 : new PageReader(row).Number();
        PutIndexCleaning(keys, key, cursor, furtherPasses: cursor == 0 ? 0 : 1);
    }

    /// <summary>Does the next step of a due row's work.</summary>
    public static void DoNextStep(KeySpace keys, string key, byte[] row, RespWriter reply, int pageBytes)
    {
        // The step stores the row again if work is left.
        keys.DeleteExisting(key);
        (string treeId, string work) = InternalKeys.ReadDueRow(key);
        if (treeId == Receipts.TreeId)
        {
            Receipts.PutElementsBack(keys, row, reply, pageBytes);
        }
        else if (work.Length == 0)
        {
            DeleteDroppedPages(keys, key, treeId, row);
        }
        else if (work == IndexWork)
        {
            CleanIndex(keys, key, Collection.OpenTrees(keys, treeId, ValueKind.SortedSet, pageBytes), row);
        }
        else
        {
            DeleteSubtrees(keys, key, treeId, row);
        }
    }

    // The row has the last key that was scanned. The pages are found by their keys, so missing ones do no harm.
    private static void DeleteDroppedPages(KeySpace keys, string key, string treeId, byte[] row)
    {
        string? after = row.Length == 0 ? null : Encoding.UTF8.GetString(row);
        HeadPage scanned = keys.Scan(InternalKeys.PagesOf(treeId), after, MaxPagesPerStep);
        foreach (EntryHead page in scanned.Heads)
        {
            keys.DeleteExisting(page.Key);
        }

        if (scanned.Next is not null)
        {
            keys.Put(key, Encoding.UTF8.GetBytes(scanned.Next), expiresAt: keys.Now);
        }
    }

    private static void DeleteSubtrees(KeySpace keys, string key, string treeId, byte[] row)
    {
        List<Subtree> left = [];
        var reader = new PageReader(row);
        while (!reader.IsAtEnd)
        {
            left.Add(new Subtree((int)reader.Number(), reader.Number(), (int)reader.Number()));
        }

        for (int deleted = 0; deleted < MaxPagesPerStep && left.Count > 0; deleted++)
        {
            Subtree subtree = left[^1];
            left.RemoveAt(left.Count - 1);
            string pageKey = StoredPages.KeyOf(treeId, subtree.TreeIndex, subtree.Number);

            // The page is missing if the whole tree was dropped meanwhile.
            if (subtree.Height > 0 && keys.ValueOf(pageKey) is { } bytes)
            {
                var page = new Page(subtree.Height);
                page.Load(new PageReader(bytes));
                left.AddRange(
                    page.Children.Select(child => new Subtree(subtree.TreeIndex, child.Number, child.Height))
                );
            }

            keys.DeleteExisting(pageKey);
        }

        if (left.Count > 0)
        {
            PutSubtrees(keys, key, left);
        }
    }

    private static void CleanIndex(KeySpace keys, string key, Collection collection, byte[] row)
    {
        // Otherwise a page that the cleaning writes could outlive the deletion of its tree.
        string treeId = collection.TreeId!;
        bool isBeingDropped = keys.Find(InternalKeys.DueRow(treeId)) is not null;
        if (isBeingDropped || keys.Find(StoredPages.KeyOf(treeId, treeIndex: 0, number: 0)) is null)
        {
            return;
        }

        var reader = new PageReader(row);
        long cursor = reader.Number();
        long furtherPasses = reader.Number();
        cursor = new SortedSet(collection).CleanIndex(cursor, MaxIndexRowsPerStep);
        furtherPasses -= cursor == 0 ? 1 : 0;
        if (collection.HasStaleRows && furtherPasses >= 0)
        {
            PutIndexCleaning(keys, key, cursor, furtherPasses);
        }
    }

    private static void PutSubtrees(KeySpace keys, string key, List<Subtree> subtrees)
    {
        var writer = new PageWriter();
        foreach (Subtree subtree in subtrees)
        {
            writer.Number(subtree.TreeIndex);
            writer.Number(subtree.Number);
            writer.Number(subtree.Height);
        }

        keys.Put(key, writer.Finish(), expiresAt: keys.Now);
    }

    private static void PutIndexCleaning(KeySpace keys, string key, long cursor, long furtherPasses)
    {
        var writer = new PageWriter();
        writer.Number(cursor);
        writer.Number(furtherPasses);
        keys.Put(key, writer.Finish(), expiresAt: keys.Now);
    }
}
