using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;
using Diststore.Silo.Hosting;
using Diststore.Silo.Settings;
using Diststore.Storage.Files;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

public sealed class NodeStoreTests : IDisposable
{
    private readonly TempDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task After_an_error_while_it_takes_over_local_only_entries_the_next_attempt_opens_the_store()
    {
        var settings = new SiloSettings { Node = { Name = "a" }, Data = { Path = _folder.Path } };
        await using (var first = new NodeStore(settings, NullLoggerFactory.Instance, EventRecorder.None))
        {
            await first.Current!.PutLocalOnlyAsync(new Entry("here", [1], null, LogPosition.Zero));
            first.Current.Quarantine.MarkForQuarantine(QuarantineReason.Damaged, "a reason");
        }

        DataDirectory.Acquire(_folder.Path).Dispose(); // moves the store
        string kept = Directory.GetDirectories(Path.Combine(_folder.Path, QuarantineFolders.FolderName)).Single();
        string obstacle = Directory.CreateDirectory(Path.Combine(kept, "diststore.quarantine.dbtmp")).FullName;
        Assert.Throws<StoreOpenException>(() =>
            new NodeStore(settings, NullLoggerFactory.Instance, EventRecorder.None)
        );

        Directory.Delete(obstacle);
        await using var next = new NodeStore(settings, NullLoggerFactory.Instance, EventRecorder.None);
        Assert.Equal(1, next.Current!.State.LocalOnlyEntries);
    }
}
