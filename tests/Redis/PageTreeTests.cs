using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Redis.Tests;

/// <summary>Compares trees with pages of 64 bytes with plain lists, while they grow and shrink.</summary>
[Trait("Category", "long")]
public sealed class PageTreeTests
{
    private const int PageBytes = 64;
    private const int Steps = 3000;
    private const string Key = "key";

    private readonly KeySpace _keys;
    private int _maxHeight;
    private int _deferredSteps;

    public PageTreeTests()
    {
        var time = new TestTime();
        _keys = new KeySpace([], DateTimeOffset.UnixEpoch, time, seed: 1)
        {
            Store = new MemoryStore(Guid.Empty, time).OpenSnapshot(),
        };
    }

    [Fact]
    public void A_damaged_page_is_an_error_for_each_command()
    {
        Collection list = Open(ValueKind.List);
        for (int i = 0; i < 100; i++)
        {
            list.Items.Insert(rank: 0, new Item(Key: default, "old"u8.ToArray()));
        }

        list.Save();
        _keys.Put(StoredPages.KeyOf(list.TreeId!, treeIndex: 0, number: 1), [0]); // a leaf without items
        _keys.Parsed.Clear();

        Assert.Throws<CommandException>(ReadAll);
        Assert.Throws<CommandException>(ReadAll);

        void ReadAll() => _ = Collection.Open(_keys, Key, ValueKind.List, PageBytes).Items.Read(0, 100).ToList();
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(1, false)]
    [InlineData(100, true)]
    [InlineData(100, false)]
    public void The_next_command_does_not_see_an_undone_change(int length, bool wasSaved)
    {
        Collection list = Open(ValueKind.List);
        for (int i = 0; i < length; i++)
        {
            list.Items.Insert(rank: 0, new Item(Key: default, "old"u8.ToArray()));
        }

        list.Save();
        list = Open(ValueKind.List);
        _keys.SetSavepoint();
        list.Items.Replace(rank: 0, new Item(Key: default, "new"u8.ToArray()));
        if (wasSaved)
        {
            list.Save();
        }

        _keys.RollBack();
        Assert.Equal("old", TextOf(Collection.Open(_keys, Key, ValueKind.List, PageBytes).Items[0].Value));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_list_has_the_items_of_its_model(int seed)
    {
        var random = new Random(seed);
        List<string> model = [];
        for (int step = 0; step < Steps; step++)
        {
            Collection list = Open(ValueKind.List);
            for (int changes = random.Next(1, 8); changes > 0; changes--)
            {
                int rank = random.Next(3) == 0 ? random.Next(2) * model.Count : random.Next(model.Count + 1);
                string text = DrawText(random);
                var item = new Item(Key: default, Encoding.ASCII.GetBytes(text));
                if (rank == model.Count || random.Next(10) < (IsGrowing(step) ? 7 : 2))
                {
                    list.Items.Insert(rank, item);
                    model.Insert(rank, text);
                }
                else if (random.Next(3) == 0)
                {
                    list.Items.Replace(rank, item);
                    model[rank] = text;
                }
                else
                {
                    int count = DrawCount(random, step, model.Count - rank);
                    list.Items.Remove(rank, count);
                    model.RemoveRange(rank, count);
                }
            }

            list.Save();
            PageTree tree = Open(ValueKind.List).Items;
            Assert.Equal(model.Count, tree.Count);
            int first = random.Next(model.Count);
            int length = Math.Min(20, model.Count - first);
            Assert.Equal(model.GetRange(first, length), tree.Read(first, length).Select(item => TextOf(item.Value)));
            if (step % 100 == 0)
            {
                IEnumerable<Item> backward = tree.Read(model.Count - 1, model.Count, isBackward: true);
                Assert.Equal(Enumerable.Reverse(model), backward.Select(item => TextOf(item.Value)));
                CheckPages(ValueKind.List);
            }
        }

        Assert.InRange(_maxHeight, 4, 20);
        Assert.NotEqual(0, _deferredSteps);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_sorted_set_has_the_members_of_its_model(int seed)
    {
        var random = new Random(seed);
        var comparer = Comparer<(int Score, string Name)>.Create(
            static (a, b) => a.Score != b.Score ? a.Score.CompareTo(b.Score) : string.CompareOrdinal(a.Name, b.Name)
        );
        List<(int Score, string Name)> model = [];
        List<string> formerNames = ["none"];
        int staleSteps = 0;
        for (int step = 0; step < Steps; step++)
        {
            Collection collection = Open(ValueKind.SortedSet);
            var set = new SortedSet(collection);
            staleSteps += collection.HasStaleIndexItems ? 1 : 0;
            for (int changes = random.Next(1, 8); changes > 0; changes--)
            {
                string name = random.Next(4) == 0 ? formerNames[random.Next(formerNames.Count)] : DrawText(random);
                byte[] bytes = Encoding.ASCII.GetBytes(name);
                int index = model.FindIndex(member => member.Name == name);
                Assert.Equal(index < 0 ? null : model[index].Score, set.ScoreOf(bytes));
                if (index >= 0)
                {
                    Assert.Equal(index, set.RankOf(model[index].Score, bytes));
                    model.RemoveAt(index);
                }

                if (random.Next(10) < (IsGrowing(step) ? 9 : 3))
                {
                    (int Score, string Name) member = (random.Next(-2, 3), name);
                    set.Set(bytes, member.Score);
                    model.Insert(~model.BinarySearch(member, comparer), member);
                    formerNames.Add(name);
                    continue;
                }

                Assert.Equal(index >= 0, set.Remove(bytes));
                int rank = random.Next(model.Count / 8);
                int count = DrawCount(random, step, model.Count - rank);
                set.Remove(rank, count);
                model.RemoveRange(rank, count);
            }

            set.Save();
            if (step % 100 == 50)
            {
                set = new SortedSet(Open(ValueKind.SortedSet));
                Assert.Equal(
                    model,
                    set.Read(rank: 0, set.Count).Select(member => ((int)member.Score, TextOf(member.Name)))
                );
                Assert.Equal(model.Count(member => member.Score <= 0), set.RankOf(0, includesEqual: true));
                CheckPages(ValueKind.SortedSet);
                Assert.False(Open(ValueKind.SortedSet).HasStaleIndexItems);
            }
        }

        Assert.InRange(_maxHeight, 4, 20);
        Assert.NotEqual(0, staleSteps);
    }

    private static bool IsGrowing(int step) => step % 1000 < 800;

    // Long texts have the same first 300 bytes, so inner pages cannot tell them apart.
    private static string DrawText(Random random) => new string('x', random.Next(20) == 0 ? 300 : 0) + random.Next();

    private static int DrawCount(Random random, int step, int max)
    {
        bool isLong = !IsGrowing(step) && random.Next(4) == 0;
        return isLong ? random.Next(max * 3 / 4, max + 1) : Math.Min(max, 1);
    }

    private static string TextOf(ReadOnlyMemory<byte> bytes) => Encoding.ASCII.GetString(bytes.Span);

    private Collection Open(ValueKind kind)
    {
        // Some commands find the trees of the command before, and the others parse the stored pages.
        if (_keys.Random.Next(2) == 0)
        {
            _keys.Parsed.Clear();
        }

        _keys.BeginCommand(Command.MaxBytes);

        return Collection.Open(_keys, Key, kind, PageBytes);
    }

    // Runs all deferred tasks. Then the key's stored pages must be exactly those that its root pages reach.
    private void CheckPages(ValueKind kind)
    {
        var engine = new CommandEngine(PageBytes);
        while (FindTask() is { } key)
        {
            _keys.BeginCommand(Command.MaxBytes);
            var task = new DeferredTask(SystemKeys.TaskKindOf(key), SystemKeys.TaskIdOf(key), _keys.ValueOf(key)!);
            _keys.DeleteExisting(key);
            if (engine.Resume(task, _keys, NullLogger.Instance) is { } next)
            {
                _keys.Defer(task with { State = next });
            }

            _deferredSteps++;
        }

        Collection collection = Open(kind);
        if (collection.TreeId is not { } treeId)
        {
            return;
        }

        List<string> reached = [];
        for (int tree = 0; tree < CollectionValues.TreeCountOf(kind); tree++)
        {
            var pages = new StoredPages(collection, tree);
            Page root = pages.ReadRoot().Page;
            _maxHeight = Math.Max(_maxHeight, root.Height);
            reached.AddRange(PagesBelow(pages, root).Select(page => StoredPages.KeyOf(treeId, tree, page.Number)));
        }

        HeaderPage stored = _keys.Scan(SystemKeys.PagesOf(treeId), after: null, maxKeys: 1);
        Assert.Equal(reached.Order(StringComparer.Ordinal), stored.Headers.Select(static header => header.Key));

        string? FindTask()
        {
            _keys.Commit();
            return _keys.Stored.Keys.FirstOrDefault(key =>
                SystemKeys.TaskKindOf(key) != TaskKind.None && _keys.Stored[key].Live is not null
            );
        }
    }

    private static List<Page> PagesBelow(StoredPages pages, Page page)
    {
        int sizeInParent = page.SizeBytes;
        byte[] firstKeyInParent = page.FirstKey.ToArray();
        pages.Load(page);
        Assert.Equal(sizeInParent, page.SizeBytes);
        Assert.Equal(firstKeyInParent, page.FirstKey.ToArray());
        Assert.NotEqual(0, page.Count);
        if (page.IsLeaf)
        {
            Assert.True(page.SizeBytes <= PageBytes || page.Count == 1);
            return [page];
        }

        return [page, .. page.Children.SelectMany(child => PagesBelow(pages, child))];
    }
}
