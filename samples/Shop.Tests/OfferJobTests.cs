using Diststore.Client;
using Microsoft.Extensions.Logging.Abstractions;
using NSubstitute;

namespace Shop.Tests;

public sealed class OfferJobTests
{
    [Fact]
    public async Task The_job_releases_a_lost_lease_and_asks_for_a_new_one()
    {
        DiststoreLease lease = Substitute.For<DiststoreLease>();
        lease.Lost.Returns(new CancellationToken(canceled: true));

        // The refusal of the second lease ends the job.
        var refusal = new DiststoreRequestException("The token was revoked.");
        DiststoreClient store = Substitute.For<DiststoreClient>();
        store
            .AcquireLeaseAsync("shop/jobs/offer", Arg.Any<TimeSpan>(), Arg.Any<CancellationToken>())
            .Returns(Task.FromResult(lease), Task.FromException<DiststoreLease>(refusal));
        using var job = new OfferJob(store, NullLogger<OfferJob>.Instance);

        await job.StartAsync(CancellationToken.None);

        await Assert.ThrowsAsync<DiststoreRequestException>(() => job.ExecuteTask!.WaitAsync(TimeSpan.FromMinutes(1)));
        await lease.Received(1).DisposeAsync();
        await store.DidNotReceiveWithAnyArgs().TransactAsync(null!);
    }
}
