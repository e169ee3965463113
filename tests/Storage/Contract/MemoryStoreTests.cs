using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Contract;

public sealed class MemoryStoreTests : StoreContract
{
    protected override ValueTask<IStore> CreateAsync(TimeProvider time) => new(new MemoryStore(Guid.NewGuid(), time));

    protected override async ValueTask<IStore> ReopenAsync(IStore store, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(store);
        await store.DisposeAsync();
        return store;
    }
}
