using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Types;

/// <summary>
/// A list, a hash, a set, a sorted set or a stream while one command works on it. It has one or two trees. If each tree
/// is a single leaf, the user's key holds them all <em>inline</em>. Otherwise the key is <em>paged</em>: it holds only
/// a tree reference, and the pages are system keys. A command must not open a key twice if it changes the key.
/// </summary>
/// <remarks>A new instance is empty. If it is changed and saved, it replaces the key.</remarks>
internal sealed class Collection(KeySpace keys, string key, ValueKind kind, int pageBytes)
{
    /// <summary>The usual <see cref="PageSplitBytes"/>. Only changes depend on it.</summary>
    public const int DefaultPageBytes = 4096;

    // Hashes and sets stay inline up to a larger size, so that local caches can serve web sessions and feature flags.
    private const int MaxInlinePagesOfHashOrSet = 16;

    private readonly PageTree?[] _trees = new PageTree?[CollectionValues.TreeCountOf(kind)];
    private RootPage[]? _inlineRoots; // null if the key is paged, or does not exist

    public KeySpace Keys => keys;

    public ValueKind Kind => kind;

    public DateTimeOffset? ExpiresAt { get; set; }

    /// <summary>True for the result of a command that only reads. It is never saved.</summary>
    public bool IsTemporary { get; init; }

    /// <summary>The size at which a page is split.</summary>
    public int PageSplitBytes => pageBytes;

    /// <summary>The id in the keys of the pages; null if the collection is not paged.</summary>
    public string? TreeId { get; private set; }

    /// <summary>The tree with the elements. It is empty if the key does not exist.</summary>
    public PageTree Items => TreeAt(0);

    /// <summary>The second tree: from member to score in a sorted set, and the state and groups of a stream.</summary>
    public PageTree Index => TreeAt(1);

    /// <summary>True if the index has items whose elements were removed, see <see cref="SortedSet"/>.</summary>
    public bool HasStaleIndexItems => Kind == ValueKind.SortedSet && Index.Count > Items.Count;

    /// <summary>
    /// True if this command has left stale items in the index. <see cref="Save"/> then adds a deferred task.
    /// </summary>
    public bool HasNewStaleIndexItems { get; set; }

    /// <summary>Opens the collection of a key. Throws <see cref="CommandException"/> if it has another type.</summary>
    public static Collection Open(KeySpace keys, string key, ValueKind kind, int pageBytes = DefaultPageBytes)
    {
        var collection = new Collection(keys, key, kind, pageBytes);
        if (keys.Find(key) is not { } header)
        {
            return collection;
        }

        if (CollectionValues.KindOf(header.Format) != kind)
        {
            throw new CommandException(Errors.WrongType);
        }

        collection.ExpiresAt = header.ExpiresAt;
        collection.TreeId = header.Format.Tree;
        if (collection.TreeId is null)
        {
            collection._inlineRoots = TreeCache.Read(keys, key, keys.ValueOf(key)!, collection._trees.Length);
        }

        return collection;
    }

    /// <summary>Opens the trees of a paged collection by their id, because its key may have been renamed.</summary>
    public static Collection OpenTrees(KeySpace keys, string treeId, ValueKind kind, int pageBytes) =>
        new(keys, key: "", kind, pageBytes) { TreeId = treeId };

    /// <summary>Returns the size of all trees, see <see cref="PageTree.MeasureBytes"/>.</summary>
    public long MeasureBytes(long samples) =>
        Enumerable.Range(0, _trees.Length).Select(TreeAt).Sum(tree => tree.MeasureBytes(tree.Root.Page, samples));

    /// <summary>Stores a copy with pages of its own under another key, with the same expiry.</summary>
    public void CopyTo(string target)
    {
        var copy = new Collection(Keys, target, Kind, PageSplitBytes) { ExpiresAt = ExpiresAt };
        for (int i = 0; i < _trees.Length; i++)
        {
            PageTree source = TreeAt(i);
            PageTree tree = copy.TreeAt(i);
            tree.Root.HashSeed = source.Root.HashSeed;
            foreach (Item item in source.Read(rank: 0, source.Count))
            {
                tree.Insert(tree.Count, item);
            }
        }

        copy.HasNewStaleIndexItems = HasStaleIndexItems;
        copy.Save();
    }

    /// <summary>
    /// Stores the changes, once, and rewrites the user's key. Deletes the key if no element is left, unless it is a
    /// stream. If the key no longer names the trees, the primary deletes their pages later.
    /// </summary>
    /// <param name="eventName">The keyspace event, if there are changes. A <c>del</c> of the key follows it.</param>
    public void Save(string? eventName = null)
    {
        // A needless write would wake waiters and disturb WATCH.
        if (!Array.Exists(_trees, static tree => tree?.IsChanged == true))
        {
            return;
        }

        if (eventName is not null)
        {
            Notify(eventName);
        }

        if (Items.Count == 0 && Kind != ValueKind.Stream)
        {
            Keys.DeleteAndNotify(key);
            return;
        }

        var format = new ValueFormat((byte)Kind, ContentType: null, Length: Items.Count);
        PageTree[] trees = _trees.Length == 1 ? [Items] : [Items, Index];
        if (Array.TrueForAll(trees, static tree => tree.IsLeaf) && !HasStaleIndexItems)
        {
            // HTTP clients can read an inline value, so it must not keep the secret seed of a tree that has shrunk.
            if (trees[^1].Root.HashSeed != HashSeeds.Public)
            {
                new FieldTable(this, trees[^1]).UsePublicSeed();
            }

            RootPage[] roots = Array.ConvertAll(trees, static tree => tree.Root);
            TreeCache.Put(Keys, key, roots, format, ExpiresAt);
            return;
        }

        if (TreeId is null)
        {
            TreeId = Keys.NewTreeId();
            Array.ForEach(trees, static tree => tree.MarkChanged()); // even an unchanged tree needs a system key now
        }

        Array.ForEach(trees, static tree => tree.Save());
        Keys.Put(key, value: [], format with { Tree = TreeId }, ExpiresAt);
        if (HasNewStaleIndexItems)
        {
            TreeTasks.DeferIndexCleaning(Keys, TreeId);
        }
    }

    /// <summary>Emits a keyspace event for the key, in the class of its type.</summary>
    public void Notify(string eventName)
    {
        KeyEventMask eventClass = Kind switch
        {
            ValueKind.Hash => KeyEventMask.Hashes,
            ValueKind.List => KeyEventMask.Lists,
            ValueKind.Set => KeyEventMask.Sets,
            ValueKind.SortedSet => KeyEventMask.SortedSets,
            _ => KeyEventMask.Streams,
        };
        Keys.Notify(eventClass, eventName, key);
    }

    private PageTree TreeAt(int index)
    {
        if (_trees[index] is null)
        {
            var pages = new StoredPages(this, index);
            RootPage? root = TreeId is null ? _inlineRoots?[index] : pages.ReadRoot();
            int maxPages = Kind is ValueKind.Hash or ValueKind.Set ? MaxInlinePagesOfHashOrSet : 1;
            _trees[index] = new PageTree(pages, root ?? new RootPage(), maxPages * PageSplitBytes);
        }

        return _trees[index]!;
    }
}
