using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>Reports once that a call is slow, and once that it is retried after an error. Thread-safe.</summary>
internal sealed class RetryNotice(Terminal terminal, string[] addresses)
{
    private static readonly TimeSpan MinElapsedForNotice = TimeSpan.FromSeconds(2);

    private bool _isWaitReported;
    private bool _isErrorReported;

    /// <summary>Prints a notice if the call has run for at least <see cref="MinElapsedForNotice"/>.</summary>
    public void OnRetry(RetryInfo retry)
    {
        if (retry.Elapsed < MinElapsedForNotice || Volatile.Read(ref _isErrorReported))
        {
            return;
        }

        string servers = string.Join(", ", addresses);
        if (retry.IsTimeout)
        {
            // Nothing has failed yet: this machine or the server may only be busy.
            if (!Interlocked.Exchange(ref _isWaitReported, true))
            {
                terminal.Report($"still waiting for {servers}");
            }
        }
        else if (!Interlocked.Exchange(ref _isErrorReported, true))
        {
            terminal.Report($"still trying {servers}: {retry.Reason}");
        }
    }
}
