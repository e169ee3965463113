using Diststore.Storage.Repair;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Repair;

public sealed class RocksDbRepairTests
{
    [Fact]
    public void The_newest_manifest_is_the_one_with_the_highest_number()
    {
        using var folder = new TempDirectory();
        File.WriteAllText(folder["MANIFEST-999999"], "");
        File.WriteAllText(folder["MANIFEST-1000000"], "");

        Assert.True(RocksDbRepair.PointToManifest(folder.Path));

        Assert.Equal("MANIFEST-1000000\n", File.ReadAllText(folder["CURRENT"]));
    }
}
