using System.Globalization;
using System.Net.Sockets;
using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;

namespace Diststore.Core.Tests.Concurrency;

public sealed class ExceptionTextTests
{
    private const string Secret = "session/4711";

    [Fact]
    public void An_unexpected_exception_keeps_its_type_and_stack_and_loses_the_key()
    {
        Exception bug = Assert.Throws<KeyNotFoundException>(() => new Dictionary<string, int>()[Secret]);

        string reason = ExceptionText.ReasonOf(bug);

        Assert.Contains(Secret, bug.Message, StringComparison.Ordinal);
        Assert.StartsWith("System.Collections.Generic.KeyNotFoundException\n", reason, StringComparison.Ordinal);
        Assert.Contains(nameof(ExceptionTextTests), reason, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, reason, StringComparison.Ordinal);
        Assert.Equal("System.Collections.Generic.KeyNotFoundException", ExceptionText.SummaryOf(bug));
    }

    [Fact]
    public void A_cause_is_described_by_the_same_rules()
    {
        Exception cause = Assert.Throws<FormatException>(() => int.Parse(Secret, CultureInfo.InvariantCulture));

        string reason = ExceptionText.ReasonOf(new AggregateException(cause));

        Assert.Contains("Caused by System.FormatException\n", reason, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, reason, StringComparison.Ordinal);
    }

    [Fact]
    public void The_failures_of_an_ordinary_outage_stay_one_line()
    {
        Exception[] failures =
        [
            new TimeoutException(),
            new TaskCanceledException(),
            new SocketException((int)SocketError.ConnectionRefused),
            new HttpRequestException("Connection refused"),
            new IOException("No space left on device"),
            new MetadataUnavailableException("1 of 3 voters answers"),
        ];

        Assert.All(failures, static failure => Assert.Equal(failure.Message, ExceptionText.ReasonOf(failure)));
    }
}
