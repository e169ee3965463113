using Diststore.Client;

namespace Shop;

/// <summary>Chooses a new offer every second. Of all instances of the shop, one at a time does that.</summary>
internal sealed partial class OfferJob(DiststoreClient store, ILogger<OfferJob> logger) : BackgroundService
{
    /// <summary>The key of the offer: its product and the fencing token of the instance that chose it.</summary>
    public const string Key = "shop/offer";

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            await using DiststoreLease lease = await store.AcquireLeaseAsync(
                "shop/jobs/offer",
                TimeSpan.FromSeconds(5),
                stoppingToken
            );
            using var end = CancellationTokenSource.CreateLinkedTokenSource(lease.Lost, stoppingToken);
            LogStarted(lease.FencingToken);
            try
            {
                await ChooseAsync(lease, end.Token);
            }
            catch (Exception e)
                when (e
                        is OperationCanceledException
                            or DiststoreUnavailableException
                            or DiststoreOutcomeUnknownException
                )
            {
                // The lease is lost, the store is away, or the shop stops.
                LogEnded(e.Message);
            }
        }
    }

    private async Task ChooseAsync(DiststoreLease lease, CancellationToken end)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds(1));
        for (int i = 0; await timer.WaitForNextTickAsync(end); i++)
        {
            // The condition fails for an instance that was paused, and has not noticed yet that another one took over.
            string offer = $"{Products.All[i % Products.All.Count]} {lease.FencingToken}";
            DiststoreTransaction put = new DiststoreTransaction().IfValue(lease.Key, lease.Value).Put(Key, offer);
            if ((await store.TransactAsync(put, cancellationToken: end)).Status != TransactionStatus.Committed)
            {
                return;
            }
        }
    }

    [LoggerMessage(LogLevel.Information, "This instance chooses the offers now, with the fencing token {Token}")]
    private partial void LogStarted(FencingToken token);

    [LoggerMessage(LogLevel.Information, "This instance chooses no offers any more: {Reason}")]
    private partial void LogEnded(string reason);
}
