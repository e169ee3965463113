using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Tests.Common;

/// <summary>The quarantine of a <see cref="MemoryStore"/>, which is never damaged.</summary>
internal sealed class NoQuarantine : IQuarantine
{
    public IReadOnlyList<QuarantinedStore> All => [];

    public ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted) => new((Entry?)null);

    public ValueTask<Batch?> ReadBatchAsync(LogPosition last) => new((Batch?)null);

    public ValueTask<KeyVersion[]> ReadIndexAsync(long after) => new([]);

    public void MarkForQuarantine(QuarantineReason reason, string text) => throw new NotSupportedException(text);

    public void UpdateDescription(QuarantinedStore store) => throw new NotSupportedException();

    public void Delete(QuarantinedStore store) => throw new NotSupportedException();

    public Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    ) => throw new NotSupportedException();
}
