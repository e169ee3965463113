using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Diststore.Logging;

/// <summary>
/// Logs to a <see cref="LineOutput"/>, which the caller disposes. Replaces the console logger of .NET, which blocks
/// callers while standard output is blocked. Uses that logger's settings, <c>Logging:Console</c>.
/// </summary>
[ProviderAlias("Console")]
public sealed class LineLoggerProvider(LineOutput output, TimeProvider time) : ILoggerProvider
{
    private readonly ConcurrentDictionary<string, LineLogger> _loggers = new(StringComparer.Ordinal);

    /// <inheritdoc/>
    public ILogger CreateLogger(string categoryName) => _loggers.GetOrAdd(categoryName, name => new LineLogger(name, output, time));

    /// <inheritdoc/>
    public void Dispose() => _loggers.Clear();

    private sealed class LineLogger(string category, LineOutput output, TimeProvider time) : ILogger
    {
        private readonly RepeatFilter? _repeats = category.StartsWith("Orleans.", StringComparison.Ordinal) ? new RepeatFilter(time) : null;

        public bool IsEnabled(LogLevel logLevel) => logLevel != LogLevel.None;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (!IsEnabled(logLevel))
            {
                return;
            }

            string message = formatter(state, exception);
            if ((_repeats is null ? message : _repeats.Admit(eventId.Id, message, exception)) is { } line)
            {
                output.Write(new LogEntry(logLevel, category, eventId.Id, line, exception, state as IEnumerable<KeyValuePair<string, object?>>));
            }
        }
    }
}
