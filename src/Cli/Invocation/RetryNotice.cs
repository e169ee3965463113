using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>Reports once that a call is still being retried. Thread-safe.</summary>
internal sealed class RetryNotice(Terminal terminal, string[] addresses)
{
    private static readonly TimeSpan MinElapsedForNotice = TimeSpan.FromSeconds(2);

    private bool _isReported;

    /// <summary>Reports the first retry of a call that has run for some time.</summary>
    public void OnRetry(RetryInfo retry)
    {
        if (retry.Elapsed < MinElapsedForNotice)
        {
            return;
        }

        bool wasReported = Interlocked.Exchange(ref _isReported, true);
        if (!wasReported)
        {
            terminal.Report($"still trying {string.Join(", ", addresses)}: {retry.Reason}");
        }
    }
}
