using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Types;

/// <summary>Reads and writes the pages of one <see cref="PageTree"/>. Each page is a system key.</summary>
/// <param name="collection">The collection, whose id is in the key of each page.</param>
/// <param name="treeIndex">The index of the tree in the collection.</param>
internal sealed class StoredPages(Collection collection, int treeIndex)
{
    private List<long>? _freed; // the numbers of single pages
    private List<Subtree>? _cutOff;

    public int PageSplitBytes => collection.PageSplitBytes;

    private KeySpace Keys => collection.Keys;

    /// <summary>Returns the key of a page. The root page has the number 0.</summary>
    public static string KeyOf(string treeId, int treeIndex, long number) =>
        $"{SystemKeys.PagesOf(treeId)}{treeIndex}/{number:x}";

    public void CountWork(int work) => Keys.CountWork(work);

    public RootPage ReadRoot()
    {
        string key = KeyOf(number: 0);
        return TreeCache.Read(Keys, key, ValueOf(key), treeCount: 1)[0];
    }

    /// <summary>Loads a page unless it is loaded, and returns it.</summary>
    public Page Load(Page page)
    {
        if (page.IsLoaded)
        {
            return page;
        }

        long countInParent = page.Count;
        byte[] bytes = ValueOf(KeyOf(page.Number));
        try
        {
            page.Load(new PageReader(bytes, isForQuery: !Keys.IsForBatch));
            return page.Count == countInParent ? page : throw new CommandException(Errors.DamagedCollection);
        }
        catch
        {
            Keys.Parsed.Clear(); // otherwise the next command would take the damaged page as loaded
            throw;
        }
    }

    /// <summary>Notes that a page has left the tree. Its children may still be in the tree.</summary>
    public void Free(Page page)
    {
        if (page.Number != 0)
        {
            _freed ??= [];
            _freed.Add(page.Number);
        }
    }

    /// <summary>Notes that a page has left the tree with all pages below it. Reads nothing.</summary>
    public void FreeSubtree(Page page)
    {
        if (page.IsLeaf)
        {
            Free(page);
        }
        else if (page.IsLoaded)
        {
            Free(page);
            page.Children.ForEach(FreeSubtree);
        }
        else
        {
            _cutOff ??= [];
            _cutOff.Add(new Subtree(treeIndex, page.Number, page.Height));
        }
    }

    /// <summary>Stores the changed pages, deletes the freed ones, and leaves cut subtrees to a deferred task.</summary>
    public void Save(RootPage root)
    {
        SaveChildren(root.Page, root);
        TreeCache.Put(Keys, KeyOf(number: 0), [root]);
        _freed?.ForEach(number => Keys.DeleteExisting(KeyOf(number)));
        if (_cutOff is not null)
        {
            TreeTasks.DeferSubtreeDeletion(Keys, collection.TreeId!, _cutOff);
        }
    }

    // A change marks each page on its way from the root, so the pages below an unchanged page are unchanged too.
    private void SaveChildren(Page parent, RootPage root)
    {
        if (parent.IsLeaf)
        {
            return;
        }

        foreach (Page child in parent.Children)
        {
            if (!child.IsChanged)
            {
                continue;
            }

            SaveChildren(child, root);
            if (child.Number == 0)
            {
                root.LastNumber++;
                child.Number = root.LastNumber;
            }

            var writer = new PageWriter();
            child.Write(writer);
            Keys.Put(KeyOf(child.Number), writer.Finish());
            child.OnSaved();
        }
    }

    private string KeyOf(long number) => KeyOf(collection.TreeId!, treeIndex, number);

    // A missing page must never look empty, because clients would take that as the truth.
    private byte[] ValueOf(string key) => Keys.ValueOf(key) ?? throw new CommandException(Errors.DamagedCollection);
}
