using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Types;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Workloads;

/// <summary>Reads all collections of a store from their entries, and checks them. All tasks must be done.</summary>
internal sealed class SimTrees(Pump pump, MemoryStore store)
{
    private readonly HashSet<string> _reachedPages = new(StringComparer.Ordinal);

    /// <summary>Checks that each tree is well-formed, each page has one parent, and the counts are right.</summary>
    public void Check()
    {
        Entry[] live = [.. SimBackup.EntriesOf(store).Where(static entry => !entry.IsTombstone)];
        Entry[] keys = [.. live.Where(static entry => !SystemKeys.IsSystem(entry.Key))];
        Entry[] pages = [.. live.Where(static entry => SystemKeys.IsPage(entry.Key))];
        foreach (Entry collection in keys.Where(static key => CollectionValues.KindOf(key.Format) != ValueKind.String))
        {
            ReadCollection(collection);
        }

        foreach (Entry entry in live)
        {
            string name = SystemKeys.NameOf(entry.Key);
            pump.Require(SystemKeys.TaskKindOf(entry.Key) == TaskKind.None, $"the work of {name} was not done");
            pump.Require(!SystemKeys.IsPage(entry.Key) || _reachedPages.Contains(entry.Key), $"{name} is an orphan");
        }

        long bytes = keys.Concat(pages)
            .Sum(static entry => Encoding.UTF8.GetByteCount(entry.Key) + entry.Value!.Length);
        pump.Require(
            store.State.Entries == keys.Length && store.State.LiveBytes == bytes,
            $"the store has {keys.Length} keys and {bytes} bytes, but counts {store.State}"
        );
    }

    /// <summary>Returns the elements of a list; none if the key does not exist.</summary>
    public IEnumerable<string> ElementsOf(string key)
    {
        if (store.ReadAsync(key).AsTask().Result is not { IsTombstone: false } collection)
        {
            return [];
        }

        pump.Require(CollectionValues.KindOf(collection.Format) == ValueKind.List, $"{key} is no list any more");
        return ReadCollection(collection).Select(static item => Encoding.ASCII.GetString(item.Value.Span));
    }

    private static string Hex(ReadOnlyMemory<byte> bytes) => Convert.ToHexString(bytes.Span);

    private List<Item> ReadCollection(Entry collection)
    {
        ValueKind kind = CollectionValues.KindOf(collection.Format);
        string? treeId = collection.Format.Tree;
        RootPage[]? roots = treeId is null
            ? CollectionValues.ReadTrees(CollectionValues.TreeCountOf(kind), collection.Value!)
            : ReadRoots(treeId, kind);
        pump.Require(roots is not null, $"the value of {collection.Key} is malformed");
        List<Item>[] trees = [.. roots!.Select((root, index) => ReadItems(root.Page, root, treeId, index))];
        List<Item> items = trees[0];
        pump.Require(items.Count > 0, $"{collection.Key} exists without elements");
        pump.Require(
            treeId is null || collection.Format.Length == items.Count,
            $"{collection.Key} has {items.Count} elements, but the format {collection.Format}"
        );
        for (int i = 0; kind != ValueKind.List && i < trees.Length; i++)
        {
            // A single leaf of fields may be in the order of their arrival.
            string[] keys = [.. trees[i].Select(static item => Hex(item.Key))];
            bool mayBeUnsorted = roots![i].Page.IsLeaf && (kind != ValueKind.SortedSet || i > 0);
            bool isSorted = keys.SequenceEqual(keys.Order(StringComparer.Ordinal));
            pump.Require(isSorted || mayBeUnsorted, $"tree {i} of {collection.Key} is not sorted");
            pump.Require(keys.Distinct().Count() == keys.Length, $"tree {i} of {collection.Key} has a key twice");
        }

        if (kind == ValueKind.SortedSet)
        {
            // The key of a member is its score and its name. The index has the name in its key, and the score as value.
            IEnumerable<string> indexed = trees[1]
                .Select(static member => Hex(member.Value) + Hex(member.Key[CollectionValues.HashBytes..]));
            pump.Require(
                indexed.Order(StringComparer.Ordinal).SequenceEqual(items.Select(static item => Hex(item.Key))),
                $"the index of {collection.Key} differs from its members"
            );
        }

        return items;
    }

    private RootPage[] ReadRoots(string treeId, ValueKind kind) =>
        [
            .. Enumerable
                .Range(0, CollectionValues.TreeCountOf(kind))
                .Select(index => RootPage.Read(Open(StoredPages.KeyOf(treeId, index, number: 0)))),
        ];

    private List<Item> ReadItems(Page page, RootPage root, string? treeId, int treeIndex)
    {
        if (page.IsLeaf)
        {
            return page.Items;
        }

        List<Item> items = [];
        foreach (Page child in page.Children)
        {
            string key = StoredPages.KeyOf(treeId!, treeIndex, child.Number);
            var inParent = (child.Count, child.SizeBytes, Hex(child.FirstKey));
            child.Load(Open(key));
            var own = (child.Count, child.SizeBytes, Hex(child.FirstKey));
            pump.Require(
                own == inParent && child.Count > 0 && child.Number <= root.LastNumber,
                $"{SystemKeys.NameOf(key)} has {own}, its parent says {inParent}; the last page is {root.LastNumber}"
            );
            items.AddRange(ReadItems(child, root, treeId, treeIndex));
        }

        return items;
    }

    private PageReader Open(string key)
    {
        byte[]? value = store.ReadAsync(key).AsTask().Result?.Value;
        pump.Require(value is not null, $"{SystemKeys.NameOf(key)} is missing");
        pump.Require(_reachedPages.Add(key), $"{SystemKeys.NameOf(key)} has two parents");
        return new PageReader(value!);
    }
}
