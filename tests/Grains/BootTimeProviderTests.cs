using System.Globalization;
using Diststore.Grains.Hosting;
using Diststore.Tests.Common;

namespace Diststore.Grains.Tests;

/// <summary>A test cannot suspend the machine, so it compares with a clock that counts through a suspend.</summary>
public sealed class BootTimeProviderTests
{
    // The kernel rounds the uptime down to this.
    private static readonly TimeSpan Resolution = TimeSpan.FromMilliseconds(10);

    [Fact]
    public void A_timestamp_is_the_uptime_of_the_kernel()
    {
        Needs.Linux("/proc");
        TimeProvider time = BootTimeProvider.Instance;

        TimeSpan before = time.GetElapsedTime(startingTimestamp: 0);
        string seconds = File.ReadAllText("/proc/uptime").Split(' ')[0];
        TimeSpan after = time.GetElapsedTime(startingTimestamp: 0);

        TimeSpan uptime = TimeSpan.FromSeconds(double.Parse(seconds, CultureInfo.InvariantCulture));
        Assert.InRange(uptime, before - Resolution, after);
    }
}
