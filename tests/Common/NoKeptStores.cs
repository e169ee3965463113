using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Tests.Common;

/// <summary>The kept stores of a <see cref="MemoryStore"/>, which is never damaged or set aside.</summary>
internal sealed class NoKeptStores : IKeptStores
{
    public IReadOnlyList<KeptStore> All => [];

    public ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted) => new((Entry?)null);

    public ValueTask<KeyVersion[]> ReadIndexAsync(long after) => new([]);

    public void Keep(KeptReason reason, string text) => throw new NotSupportedException(text);

    public void Describe(KeptStore store) => throw new NotSupportedException();

    public void Delete(KeptStore store) => throw new NotSupportedException();

    public Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(
        KeptStore damaged, IRepairSource source, CancellationToken cancellation) => throw new NotSupportedException();
}
