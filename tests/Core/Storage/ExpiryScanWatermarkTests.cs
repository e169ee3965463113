using Diststore.Storage;

namespace Diststore.Core.Tests.Storage;

public sealed class ExpiryScanWatermarkTests
{
    [Fact]
    public void A_row_written_during_a_scan_limits_the_watermark()
    {
        var watermark = new ExpiryScanWatermark();
        watermark.Begin();
        watermark.Raise(100);
        watermark.Lower(50);

        // The scan's snapshot lacks the row.
        Assert.Equal(50, watermark.Begin());
        watermark.Written();
        watermark.Raise(100);

        Assert.Equal(50, watermark.Begin());
        watermark.Raise(100);
        Assert.Equal(100, watermark.Begin());
    }

    [Fact]
    public void The_earliest_row_written_during_a_scan_limits_the_watermark()
    {
        var watermark = new ExpiryScanWatermark();
        watermark.Begin();
        watermark.Raise(long.MaxValue);

        watermark.Begin();
        watermark.Lower(70);
        watermark.Written();
        watermark.Lower(80);
        watermark.Written();
        watermark.Raise(long.MaxValue);

        Assert.Equal(70, watermark.Begin());
    }
}
