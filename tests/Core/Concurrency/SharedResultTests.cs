using Diststore.Core.Concurrency;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Concurrency;

public sealed class SharedResultTests
{
    [Fact]
    public async Task All_callers_of_a_period_share_one_run_also_if_it_takes_longer()
    {
        var time = new TestTime();
        var runs = new List<TaskCompletionSource<int>>();
        var shared = new SharedResult<int>(
            () =>
            {
                runs.Add(new TaskCompletionSource<int>());
                return runs[^1].Task;
            },
            TimeSpan.FromSeconds(1),
            time
        );

        Task<int>[] first = [.. Enumerable.Range(0, 1000).Select(_ => shared.GetAsync())];
        time.Advance(TimeSpan.FromSeconds(3));
        Task<int> late = shared.GetAsync();
        Assert.Single(runs);
        runs[0].SetResult(1);
        Assert.All(await Task.WhenAll([.. first, late]), static result => Assert.Equal(1, result));

        Task<int> second = shared.GetAsync();
        runs[1].SetResult(2);
        time.Advance(TimeSpan.FromSeconds(0.9));
        Assert.Equal((2, 2), (await second, await shared.GetAsync()));
        time.Advance(TimeSpan.FromSeconds(0.1));
        _ = shared.GetAsync();
        Assert.Equal(3, runs.Count);
    }
}
