using Microsoft.Extensions.Logging;

namespace Diststore.Tests.Common;

/// <summary>Writes a log to the output of a test.</summary>
internal sealed class OutputLog(ITestOutputHelper output, string category = "") : ILoggerProvider, ILogger
{
    public ILogger CreateLogger(string categoryName) => new OutputLog(output, categoryName);

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    )
    {
        string line =
            $"{DateTime.UtcNow:HH:mm:ss.fff} {logLevel} {category}[{eventId.Id}] {formatter(state, exception)} {exception}";
        try
        {
            output.WriteLine(line);
        }
        catch (InvalidOperationException)
        {
            // The test has ended, and a node still logs.
            TestContext.Current.SendDiagnosticMessage(line);
        }
    }

    public bool IsEnabled(LogLevel logLevel) => true;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public void Dispose() { }
}
