using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>Reports once that a call is still being retried. Thread-safe.</summary>
internal sealed class RetryNotice(Terminal terminal, string[] addresses)
{
    private static readonly TimeSpan MinElapsedForNotice = TimeSpan.FromSeconds(2);

    private bool _isReported;

    /// <summary>
    /// Prints the notice if the call has run for at least <see cref="MinElapsedForNotice"/>, and no notice was printed
    /// yet.
    /// </summary>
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
