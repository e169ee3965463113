namespace Diststore.Core.Concurrency;

/// <summary>
/// Describes exceptions for the log. An expected failure, such as a timeout, needs only its message. An unexpected
/// exception is a bug, and needs its type and its stack. Its message is left out, because the framework quotes its
/// input there, which can be a key or a secret.
/// </summary>
public static class ExceptionText
{
    /// <summary>Returns the message of an expected failure, and otherwise <see cref="TraceOf"/>.</summary>
    public static string ReasonOf(Exception exception) =>
        IsExpected(exception) ? exception.Message : TraceOf(exception);

    /// <summary>Returns a text without a stack, for events and replies.</summary>
    public static string SummaryOf(Exception exception) =>
        IsExpected(exception) ? exception.Message : HeadingOf(exception);

    /// <summary>Returns the type and the stack of an exception, and those of its causes.</summary>
    public static string TraceOf(Exception exception)
    {
        string trace = $"{HeadingOf(exception)}\n{exception.StackTrace}".TrimEnd();
        return exception.InnerException is { } cause ? $"{trace}\nCaused by {TraceOf(cause)}" : trace;
    }

    private static string HeadingOf(Exception exception)
    {
        // An InvalidOperationException names the broken rule, and no data.
        Type type = exception.GetType();
        bool hasSafeMessage = IsExpected(exception) || type == typeof(InvalidOperationException);
        return hasSafeMessage ? $"{type}: {exception.Message}" : $"{type}";
    }

    private static bool IsExpected(Exception exception) =>
        exception switch
        {
            AggregateException all => all.InnerExceptions.All(IsExpected),
            TimeoutException or OperationCanceledException or ObjectDisposedException => true,
            IOException or InvalidDataException or UnauthorizedAccessException => true,
            _ => IsExpectedNamespace(exception.GetType().Namespace ?? ""),
        };

    // Diststore and Orleans throw exceptions of their own types on purpose. Those of sockets, HTTP and TLS are
    // recognized by name, because this project must not reference the network's libraries.
    private static bool IsExpectedNamespace(string name) =>
        name is "System.Net.Sockets" or "System.Net.Http" or "System.Security.Authentication"
        || !name.StartsWith("System", StringComparison.Ordinal);
}
