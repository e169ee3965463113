using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Replication.Idempotency;

/// <summary>
/// Expires both kinds of idempotency records at the primary: the normal ones, and the short-lived ones, which have a
/// shorter retention time. Node scheduler only.
/// </summary>
internal sealed class IdempotencyExpiry(NodeContext context, PrimaryRole primary)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private readonly IdempotencyRangeExpiry _records = new(context, primary, isShort: false);
    private readonly IdempotencyRangeExpiry _shortRecords = new(context, primary, isShort: true);

    /// <summary>Runs until the role ends.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            await ExpireAsync();
            await context.Delay(Period);
        }
    }

    /// <summary>Records that a batch is applied.</summary>
    public void OnApplied(Batch batch)
    {
        _records.OnApplied(batch);
        _shortRecords.OnApplied(batch);
    }

    /// <summary>
    /// Notes the applied position with the current time, so that the records up to it can be expired later. Then
    /// expires the records that are older than their retention time.
    /// </summary>
    public async Task ExpireAsync()
    {
        await _records.ExpireAsync();
        await _shortRecords.ExpireAsync();
    }
}
