using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Repair;

namespace Diststore.Storage.Tests.Repair;

/// <summary>Answers a repair from the damaged store of the other master. Without a store, it has nothing.</summary>
internal sealed class OtherMaster(DamagedStore? store) : IRepairSource
{
    private const int MaxRows = 100; // at once

    public IReadOnlyList<string> Nodes => store is null ? [] : ["b"];

    public Task<IReadOnlyList<Entry?>> ReadVersionsAsync(IReadOnlyList<KeyVersion> wanted) =>
        Task.FromResult<IReadOnlyList<Entry?>>([.. wanted.Take(MaxRows).Select(version => store?.Read(version))]);

    public Task<KeyVersion[]> ReadIndexAsync(string node, long after) =>
        Task.FromResult<KeyVersion[]>([.. store!.ReadIndex(after).Take(MaxRows)]);

    public Task<Batch?> ReadBatchAsync(LogPosition last) => Task.FromResult(store?.ReadBatch(last));
}
