using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication.Idempotency;

/// <summary>
/// Expires both kinds of idempotency records at the primary: the normal ones, and the short-lived ones, which have a
/// shorter retention time. Node scheduler only.
/// </summary>
internal sealed class IdempotencyExpiry(NodeContext context, PrimaryState primary, WriteScheduler writeScheduler)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private readonly IdempotencyRangeExpiry _records = new(context, primary, writeScheduler, isShortLived: false);
    private readonly IdempotencyRangeExpiry _shortRecords = new(context, primary, writeScheduler, isShortLived: true);

    /// <summary>Runs until the role ends.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            await ExpireAsync();
            await context.Delay(Period);
        }
    }

    /// <summary>Notes whether an applied batch contains new idempotency records.</summary>
    public void OnApplied(Batch batch)
    {
        _records.OnApplied(batch);
        _shortRecords.OnApplied(batch);
    }

    /// <summary>
    /// Calls <see cref="IdempotencyRangeExpiry.ExpireAsync"/> for both kinds of records.
    /// </summary>
    public async Task ExpireAsync()
    {
        await _records.ExpireAsync();
        await _shortRecords.ExpireAsync();
    }
}
