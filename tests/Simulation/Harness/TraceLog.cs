using System.Globalization;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Simulation.Harness;

/// <summary>
/// Writes the nodes' and registries' logs with virtual times. <c>DISTSTORE_TRACE=FOLDER</c> creates one file for each
/// run.
/// </summary>
internal sealed class TraceLog : ILoggerFactory, ILogger
{
    private readonly StreamWriter? _file;
    private readonly Func<TimeSpan> _now;
    private readonly Action<string>? _onLine;

    private TraceLog(StreamWriter? file, Func<TimeSpan> now, Action<string>? onLine) =>
        (_file, _now, _onLine) = (file, now, onLine);

    public static ILoggerFactory Open(string run, Func<TimeSpan> now, Action<string>? onLine = null)
    {
        StreamWriter? file = Environment.GetEnvironmentVariable("DISTSTORE_TRACE") is { } folder
            ? new StreamWriter(Path.Combine(Directory.CreateDirectory(folder).FullName, $"{run}.log"))
            {
                AutoFlush = true,
            }
            : null;
        return file is null && onLine is null ? NullLoggerFactory.Instance : new TraceLog(file, now, onLine);
    }

    public ILogger CreateLogger(string categoryName) => this;

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => true;

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    )
    {
        string source = (TaskScheduler.Current as SimScheduler)?.Name ?? "faults";
        string line = string.Create(
            CultureInfo.InvariantCulture,
            $"{_now()} {source}: {formatter(state, exception)} {exception?.Message}"
        );
        _file?.WriteLine(line);
        _onLine?.Invoke(line);
    }

    public void Dispose() => _file?.Dispose();
}
