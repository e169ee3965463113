using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Tests.Contract;

/// <summary>Runs the contract tests of <see cref="IStore"/> on <see cref="RocksStore"/>.</summary>
public abstract class RocksStoreTests(long? tableBytes) : StoreContract, IDisposable
{
    private readonly List<TestFolder> _folders = [];
    private readonly Dictionary<IStore, RocksStoreOptions> _options = [];

    protected override int RandomRuns => 10; // each run creates and reopens stores on disk

    public void Dispose()
    {
        _folders.ForEach(folder => folder.Dispose());
        GC.SuppressFinalize(this);
    }

    [Fact]
    public async Task A_long_value_that_was_read_is_not_copied_again_after_a_write()
    {
        await Store.AppendAsync(1, Next(Store, 1, Put("a", Long('1')), Put("b", Long('1'))));
        await Store.ApplyAsync(Store.State.Last);
        await Store.ReadManyAsync(["a", "b"], long.MaxValue);
        await Store.AppendAsync(1, Next(Store, 1, Put("a", Long('2')), Put("b", Long('2'))));
        Batch last = Next(Store, 1, Put("a", Long('3')), Put("b", "short"));
        await Store.AppendAsync(1, last);

        await Store.ApplyAsync(last.Last);

        Assert.Same(last.Entries[0].Whole, await Store.ReadAsync("a"));
        Assert.Equal(last.Entries[1].Whole, await Store.ReadAsync("b"));

        static string Long(char letter) => new(letter, 2000);
    }

    protected override ValueTask<IStore> CreateAsync(TimeProvider time)
    {
        var folder = new TestFolder();
        _folders.Add(folder);
        return new(Open(folder.Options with { TimeProvider = time, TableBytes = tableBytes }));
    }

    protected override async ValueTask<IStore> ReopenAsync(IStore store, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(store);
        await store.DisposeAsync();
        _options.Remove(store, out RocksStoreOptions? options);
        return Open(options! with { TimeProvider = time });
    }

    private RocksStore Open(RocksStoreOptions options)
    {
        RocksStore store = RocksStore.Open(options);
        _options[store] = options;
        return store;
    }

    /// <summary>Scans and reads find nearly all rows in the table.</summary>
    public sealed class WithRareFolds() : RocksStoreTests(tableBytes: null);

    /// <summary>They run while a fold is under way, or find the rows in RocksDB.</summary>
    [Trait("Category", "long")]
    public sealed class WithFoldAfterEachWrite() : RocksStoreTests(tableBytes: 1);

    /// <summary>They find a few rows in each place.</summary>
    [Trait("Category", "long")]
    public sealed class WithFoldsNowAndThen() : RocksStoreTests(tableBytes: 500);
}
