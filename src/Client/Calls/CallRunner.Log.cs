using Microsoft.Extensions.Logging;

namespace Diststore.Client;

internal sealed partial class CallRunner
{
    [LoggerMessage(1, LogLevel.Debug, "Retrying {Operation} in {Delay} ms. Attempt {Attempt} at {Address} failed after {Elapsed} ms: {Failure}")]
    private partial void LogRetry(string operation, long delay, int attempt, Uri address, long elapsed, string failure);

    [LoggerMessage(2, LogLevel.Warning, "{Operation} failed after {Attempts} attempts, at {Address}: {Failure}")]
    private partial void LogFailure(string operation, int attempts, Uri address, string failure);
}
