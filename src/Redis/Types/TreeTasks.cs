using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Redis.Types;

/// <summary>A page with all pages below it.</summary>
internal readonly record struct Subtree(int TreeIndex, long Number, int Height);

/// <summary>
/// The deferred tasks whose work grows with the size of a collection. A step returns the task's next state, or null at
/// its end.
/// </summary>
internal static class TreeTasks
{
    private const int MaxPagesPerStep = 256;
    private const int MaxIndexItemsPerStep = 256;

    /// <summary>Defers the deletion of the pages of subtrees.</summary>
    public static void DeferSubtreeDeletion(KeySpace keys, string treeId, List<Subtree> subtrees) =>
        keys.Defer(new DeferredTask(TaskKind.DeleteSubtrees, $"{treeId}/{keys.NewId()}", StateOf(subtrees)));

    /// <summary>Defers the removal of the stale items of a sorted set's index.</summary>
    public static void DeferIndexCleaning(KeySpace keys, string treeId)
    {
        // A running pass over the index keeps its cursor, or it might never reach the end. Another pass follows it.
        byte[]? state = keys.ValueOf(SystemKeys.OfTask(TaskKind.CleanIndex, treeId));
        long cursor = state is null ? 0 : new PageReader(state).ReadVarint();
        long furtherPasses = cursor == 0 ? 0 : 1;
        keys.Defer(new DeferredTask(TaskKind.CleanIndex, treeId, StateOf([cursor, furtherPasses])));
    }

    /// <summary>
    /// The state is the last key that was scanned. The pages are found by their keys, so missing ones do no harm.
    /// </summary>
    public static byte[]? DropTree(DeferredTask task, KeySpace keys)
    {
        HeaderPage scanned = keys.Scan(
            SystemKeys.PagesOf(task.Id),
            Encoding.UTF8.GetString(task.State),
            MaxPagesPerStep
        );
        foreach (EntryHeader page in scanned.Headers)
        {
            keys.DeleteExisting(page.Key);
        }

        return scanned.Next is null ? null : Encoding.UTF8.GetBytes(scanned.Next);
    }

    /// <summary>The state has the subtrees that are left.</summary>
    public static byte[]? DeleteSubtrees(DeferredTask task, KeySpace keys)
    {
        string treeId = task.Id.Split('/')[0];
        List<Subtree> left = [];
        var reader = new PageReader(task.State);
        while (!reader.IsAtEnd)
        {
            left.Add(new Subtree((int)reader.ReadVarint(), reader.ReadVarint(), (int)reader.ReadVarint()));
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

        return left is [] ? null : StateOf(left);
    }

    /// <summary>The state has the cursor, and the number of further passes.</summary>
    public static byte[]? CleanIndex(DeferredTask task, KeySpace keys, int pageBytes)
    {
        // Otherwise a page that the cleaning writes could outlive the deletion of its tree.
        bool isBeingDropped = keys.Find(SystemKeys.OfTask(TaskKind.DropTree, task.Id)) is not null;
        if (isBeingDropped || keys.Find(StoredPages.KeyOf(task.Id, treeIndex: 0, number: 0)) is null)
        {
            return null;
        }

        Collection collection = Collection.OpenTrees(keys, task.Id, ValueKind.SortedSet, pageBytes);
        var reader = new PageReader(task.State);
        long cursor = reader.ReadVarint();
        long furtherPasses = reader.ReadVarint();
        cursor = new SortedSet(collection).CleanIndex(cursor, MaxIndexItemsPerStep);
        furtherPasses -= cursor == 0 ? 1 : 0;
        return collection.HasStaleIndexItems && furtherPasses >= 0 ? StateOf([cursor, furtherPasses]) : null;
    }

    private static byte[] StateOf(List<Subtree> subtrees) =>
        StateOf([
            .. subtrees.SelectMany(static subtree => new[] { subtree.TreeIndex, subtree.Number, subtree.Height }),
        ]);

    private static byte[] StateOf(long[] numbers)
    {
        var writer = new PageWriter();
        Array.ForEach(numbers, writer.WriteVarint);
        return writer.Finish();
    }
}
