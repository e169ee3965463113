using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Diststore.Tests.Common.Http;

/// <summary>Keeps all messages, by event, and all errors.</summary>
internal sealed class TestLog : ILoggerProvider, ILogger
{
    private readonly ConcurrentDictionary<int, TaskCompletionSource<string>> _first = new();
    private readonly ConcurrentQueue<string> _errors = new();
    private readonly ConcurrentQueue<(int EventId, string Message)> _messages = new();

    /// <summary>The first message of that event, once there is one.</summary>
    public Task<string> FirstAsync(int eventId) => Of(eventId).Task;

    /// <summary>Returns all messages of an event so far.</summary>
    public string[] AllOf(int eventId) =>
        [.. _messages.Where(logged => logged.EventId == eventId).Select(static logged => logged.Message)];

    /// <summary>What was logged as an error, or worse, since this was last asked.</summary>
    public string TakeErrors()
    {
        var taken = new List<string>();
        while (_errors.TryDequeue(out string? error))
        {
            taken.Add(error);
        }

        return string.Join('\n', taken);
    }

    public ILogger CreateLogger(string categoryName) => this;

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    )
    {
        _messages.Enqueue((eventId.Id, formatter(state, exception)));
        Of(eventId.Id).TrySetResult(formatter(state, exception));
        if (logLevel >= LogLevel.Error)
        {
            _errors.Enqueue($"{formatter(state, exception)} {exception}");
        }
    }

    public bool IsEnabled(LogLevel logLevel) => true;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public void Dispose() { }

    private TaskCompletionSource<string> Of(int eventId) =>
        _first.GetOrAdd(eventId, static _ => new TaskCompletionSource<string>(
            TaskCreationOptions.RunContinuationsAsynchronously
        ));
}
