using Diststore.Cluster.Caching;
using Diststore.Cluster.Gateways;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Gateways;

/// <summary>The polls of a gateway whose cache has no readers, in a cluster that has changes for each poll.</summary>
public sealed class IdleGatewayTests
{
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1);

    private readonly TestTime _time = new();
    private readonly LocalCache _cache;
    private int _polls;
    private bool _isComplete = true;

    public IdleGatewayTests() => _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _time);

    [Fact]
    public Task Polls_are_frequent_only_for_ten_seconds_after_a_read() =>
        WhilePollingAsync(() =>
        {
            Assert.Equal(4, CountPolls(milliseconds: 1100));

            int before = _polls;
            Assert.InRange(_cache.Find("key").Age, TimeSpan.Zero, Bound / 4);
            Assert.Equal(before + 1, _polls);

            Assert.Equal(5000, CountPolls(milliseconds: 10_000));
            Assert.Equal(4, CountPolls(milliseconds: 1100));
        });

    [Fact]
    public Task A_cache_that_is_behind_catches_up_without_readers()
    {
        _isComplete = false;
        return WhilePollingAsync(() => Assert.Equal(50, CountPolls(milliseconds: 100)));
    }

    // Without the test's synchronization context, the poller continues on the thread that fires its timer.
    private Task WhilePollingAsync(Action test) =>
        Task.Run(async () =>
        {
            using var stopping = new CancellationTokenSource();
            Task polling = new GatewayInvalidationPoller(_cache, Bound, _time, PollAsync).RunAsync(stopping.Token);
            test();
            await stopping.CancelAsync();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => polling);
        });

    private int CountPolls(int milliseconds)
    {
        int before = _polls;
        for (int i = 0; i < milliseconds; i++)
        {
            _time.AdvanceAndFire(TimeSpan.FromMilliseconds(1));
        }

        return _polls - before;
    }

    private Task<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request, TimeSpan timeout)
    {
        _polls++;
        var change = new ChangedKey("key", new LogPosition(1, _polls));
        var page = new InvalidationPage(
            Guid.Empty,
            [change],
            change.Version,
            _isComplete,
            RequiresReset: false,
            TimeSpan.Zero
        );
        return Task.FromResult<GatewayInvalidationReply?>(new(page, LastInvalidation: default));
    }
}
