using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>The times that a node measures of its disk.</summary>
public sealed class DiskMonitorTests
{
    [Fact]
    public async Task Writes_that_share_an_fsync_both_report_its_whole_time()
    {
        var time = new TestTime();
        var disk = new DiskMonitor(new FailureTimeouts(TimeSpan.FromSeconds(1)), time);
        var fsync = new TaskCompletionSource();
        await using var inner = new FailingStore { WriteGate = fsync };
        await using var store = new FailureReportingStore(inner, disk, static _ => { }, static _ => { });
        var primary = new MasterId("a", store.Id, Guid.NewGuid());
        var view = new MasterView(1, Guid.NewGuid(), primary, Other: null, OtherInSync: false);
        Task first = store.AdoptAsync(view, asPrimary: true).AsTask();
        Task second = store.AdoptAsync(view, asPrimary: true).AsTask();

        var duration = TimeSpan.FromMilliseconds(400);
        time.Advance(duration);
        fsync.SetResult();
        await Task.WhenAll(first, second);

        Assert.Equal(duration, disk.LastFsync);
    }
}
