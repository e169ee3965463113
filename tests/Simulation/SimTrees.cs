using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Types;
using Diststore.Tests.Common;

namespace Diststore.Simulation;

/// <summary>Reads all collections of a store from their rows, and checks them. All tasks must be done.</summary>
internal sealed class SimTrees(Pump pump, MemoryStore store)
{
    private readonly HashSet<string> _reachedPages = new(StringComparer.Ordinal);

    /// <summary>Checks that each tree is well-formed, each page has one parent, and the counts are right.</summary>
    public void Check()
    {
        Entry[] live = [.. SimBackup.EntriesOf(store).Where(static entry => !entry.IsTombstone)];
        Entry[] keys = [.. live.Where(static entry => !InternalKeys.IsInternal(entry.Key))];
        Entry[] pages = [.. live.Where(static entry => InternalKeys.IsPage(entry.Key))];
        foreach (Entry root in keys.Where(static key => CollectionValues.KindOf(key.Format) != ValueKind.String))
        {
            ReadCollection(root);
        }

        foreach (Entry entry in live)
        {
            string name = InternalKeys.NameOf(entry.Key);
            pump.Require(InternalKeys.TaskKindOf(entry.Key) == TaskKind.None, $"the work of {name} was not done");
            pump.Require(!InternalKeys.IsPage(entry.Key) || _reachedPages.Contains(entry.Key), $"{name} is an orphan");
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
        if (store.ReadAsync(key).AsTask().Result is not { IsTombstone: false } root)
        {
            return [];
        }

        pump.Require(CollectionValues.KindOf(root.Format) == ValueKind.List, $"{key} is no list any more");
        return ReadCollection(root).Select(static item => Encoding.ASCII.GetString(item.Value.Span));
    }

    private static string Hex(ReadOnlyMemory<byte> bytes) => Convert.ToHexString(bytes.Span);

    private List<Item> ReadCollection(Entry root)
    {
        ValueKind kind = CollectionValues.KindOf(root.Format);
        string? treeId = root.Format.Tree;
        TopPage[]? tops = treeId is null ? CollectionValues.ReadTrees(kind, root.Value!) : ReadTops(treeId, kind);
        pump.Require(tops is not null, $"the value of {root.Key} is malformed");
        List<Item>[] trees = [.. tops!.Select((top, index) => ReadItems(top.Page, top, treeId, index))];
        List<Item> items = trees[0];
        pump.Require(items.Count > 0, $"{root.Key} exists without elements");
        pump.Require(
            treeId is null || root.Format.Length == items.Count,
            $"{root.Key} has {items.Count} elements, but the format {root.Format}"
        );
        for (int i = 0; kind != ValueKind.List && i < trees.Length; i++)
        {
            // A single leaf of fields may be in the order of their arrival.
            string[] keys = [.. trees[i].Select(static item => Hex(item.Key))];
            bool mayBeUnsorted = tops![i].Page.IsLeaf && (kind != ValueKind.SortedSet || i > 0);
            bool isSorted = keys.SequenceEqual(keys.Order(StringComparer.Ordinal));
            pump.Require(isSorted || mayBeUnsorted, $"tree {i} of {root.Key} is not sorted");
            pump.Require(keys.Distinct().Count() == keys.Length, $"tree {i} of {root.Key} has a key twice");
        }

        if (kind == ValueKind.SortedSet)
        {
            // The key of a member is its score and its name. The index has the name in its key, and the score as value.
            IEnumerable<string> indexed = trees[1]
                .Select(static row => Hex(row.Value) + Hex(row.Key[CollectionValues.HashBytes..]));
            pump.Require(
                indexed.Order(StringComparer.Ordinal).SequenceEqual(items.Select(static item => Hex(item.Key))),
                $"the index of {root.Key} differs from its members"
            );
        }

        return items;
    }

    private TopPage[] ReadTops(string treeId, ValueKind kind) =>
        [
            .. Enumerable
                .Range(0, CollectionValues.TreeCountOf(kind))
                .Select(index => TopPage.Read(Open(StoredPages.KeyOf(treeId, index, number: 0)))),
        ];

    private List<Item> ReadItems(Page page, TopPage top, string? treeId, int treeIndex)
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
                own == inParent && child.Count > 0 && child.Number <= top.LastNumber,
                $"{InternalKeys.NameOf(key)} has {own}, its parent says {inParent}; the last page is {top.LastNumber}"
            );
            items.AddRange(ReadItems(child, top, treeId, treeIndex));
        }

        return items;
    }

    private PageReader Open(string key)
    {
        byte[]? value = store.ReadAsync(key).AsTask().Result?.Value;
        pump.Require(value is not null, $"{InternalKeys.NameOf(key)} is missing");
        pump.Require(_reachedPages.Add(key), $"{InternalKeys.NameOf(key)} has two parents");
        return new PageReader(value!);
    }
}
