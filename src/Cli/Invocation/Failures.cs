using System.Security.Authentication;
using Diststore.Client;
using Diststore.Server.Settings;
using Diststore.Storage.Files;

namespace Diststore.Cli.Invocation;

/// <summary>The exit code and the message of a failed command.</summary>
internal sealed record CommandFailure(int Code, string Message);

/// <summary>Maps exceptions to messages and exit codes.</summary>
internal static class Failures
{
    private const int BrokenPipe = 32; // EPIPE

    /// <summary>
    /// Returns the exit code and the message, or null for an unexpected exception, which indicates a bug.
    /// </summary>
    public static CommandFailure? Of(Exception exception) =>
        exception switch
        {
            CommandFailedException failed => new(failed.Code, failed.Message),
            UsageException => new(ExitCode.Usage, exception.Message),
            OperationCanceledException => new(ExitCode.Interrupted, "interrupted"),
            DiststoreOutcomeUnknownException => new(
                ExitCode.Unknown,
                $"the outcome is unknown: {MessageOf(exception)}"
            ),
            DiststoreUnavailableException when IsTlsRefusal(exception) => new(
                ExitCode.Unavailable,
                $"{MessageOf(exception)}; --ca-file names the CAs to trust, and so does ca.pem beside the settings"
            ),
            DiststoreUnavailableException => new(ExitCode.Unavailable, MessageOf(exception)),
            DiststoreException { Problem: DiststoreProblem.Unauthorized } => new(
                ExitCode.Refused,
                "the cluster requires a valid access token; check --token-file or DISTSTORE_TOKEN_FILE, "
                    + "or run this as root on a node, without --url and DISTSTORE_URL; "
                    + "if that node's admin token was revoked, give 'diststore join --update' a new join file, "
                    + "or run 'diststore token recover'"
            ),
            // The server's reason is enough. The address and the number of attempts do not matter here.
            DiststoreException refused => new(ExitCode.Refused, refused.Detail ?? MessageOf(refused)),
            StoreOpenException => new(ExitCode.Refused, exception.Message),
            // For example an invalid key or media type.
            ArgumentException or FormatException or ConfigurationException => new(ExitCode.Usage, MessageOf(exception)),
            IOException or UnauthorizedAccessException => new(ExitCode.File, exception.Message),
            _ => null,
        };

    /// <summary>Returns the failure of a command that has changed some keys already.</summary>
    public static CommandFailedException Incomplete(CommandFailure failure, string advice, Exception cause)
    {
        // The code for an unavailable server would promise that nothing was changed.
        int code = failure.Code == ExitCode.Unavailable ? ExitCode.Unknown : failure.Code;
        return new CommandFailedException(code, $"{failure.Message}; {advice}", cause);
    }

    /// <summary>
    /// Returns whether a write failed because the reading program has closed the pipe, as <c>head</c> does.
    /// </summary>
    public static bool IsBrokenPipe(IOException exception) =>
        exception.HResult == BrokenPipe && !OperatingSystem.IsWindows();

    /// <summary>
    /// Returns an exception's message in the style of this program: with a leading "The" in lower case, and without the
    /// final period and the "(Parameter 'name')" that .NET appends.
    /// </summary>
    public static string MessageOf(Exception exception)
    {
        string message = exception.Message.Split(" (Parameter '")[0].TrimEnd('.');
        return message.StartsWith("The ", StringComparison.Ordinal) ? $"the {message["The ".Length..]}" : message;
    }

    /// <summary>Returns whether the exception, or one of its inner ones, is a failed TLS handshake.</summary>
    public static bool IsTlsRefusal(Exception? exception) =>
        exception is AuthenticationException || (exception is not null && IsTlsRefusal(exception.InnerException));
}
