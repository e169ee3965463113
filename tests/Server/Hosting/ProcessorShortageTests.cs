using Diststore.Server.Hosting;

namespace Diststore.Server.Tests.Hosting;

public sealed class ProcessorShortageTests
{
    [Theory]
    [InlineData(250, 9000, 100, true)] // a load of 40
    [InlineData(5000, 15000, 30000, false)] // a busy cluster on two cores
    [InlineData(5, 100, 200, false)] // an idle process beside it
    public void Only_a_lasting_wait_for_a_processor_is_a_shortage(long runMs, long waitMs, long slices, bool isShort)
    {
        var shortage = new ProcessorShortage();
        for (long i = 1; i <= 4; i++)
        {
            Assert.Null(shortage.Warning);
            shortage.Add([("1", $"{i * runMs * 1_000_000} {i * waitMs * 1_000_000} {i * slices}\n")]);
        }

        Assert.Equal(isShort, shortage.Warning is not null);
        shortage.Add([("2", "1000 0 1\n")]);
        Assert.Null(shortage.Warning);
    }
}
