using Diststore.Storage.Reads;

namespace Diststore.Storage.Tests.Reads;

public sealed class ExpiryScanWatermarkTests
{
    [Fact]
    public void A_row_written_during_a_scan_limits_the_watermark()
    {
        var watermark = new ExpiryScanWatermark();
        watermark.BeginScan();
        watermark.Raise(100);
        watermark.Lower(50);

        // The scan's snapshot lacks the row.
        Assert.Equal(50, watermark.BeginScan());
        watermark.EndWrite();
        watermark.Raise(100);

        Assert.Equal(50, watermark.BeginScan());
        watermark.Raise(100);
        Assert.Equal(100, watermark.BeginScan());
    }

    [Fact]
    public void The_earliest_row_written_during_a_scan_limits_the_watermark()
    {
        var watermark = new ExpiryScanWatermark();
        watermark.BeginScan();
        watermark.Raise(long.MaxValue);

        watermark.BeginScan();
        watermark.Lower(70);
        watermark.EndWrite();
        watermark.Lower(80);
        watermark.EndWrite();
        watermark.Raise(long.MaxValue);

        Assert.Equal(70, watermark.BeginScan());
    }
}
