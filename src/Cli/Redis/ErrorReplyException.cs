using Diststore.Cli.Invocation;
using StackExchange.Redis;

namespace Diststore.Cli.Redis;

/// <summary>A server answered a command with an error.</summary>
internal sealed class ErrorReplyException(string message, RedisServerException cause)
    : CommandFailedException(CodeOf(cause), message, cause)
{
    /// <summary>True if the key or its group does not exist, or has another type.</summary>
    public bool IsKeyGone => Is("WRONGTYPE") || Is("NOGROUP") || Is("ERR no such key");

    /// <summary>Returns whether the error has this beginning, such as its code.</summary>
    public bool Is(string beginning) => cause.Message.StartsWith(beginning, StringComparison.Ordinal);

    private static int CodeOf(RedisServerException error) =>
        error.Message.Split(' ')[0] is "LOADING" or "BUSY" or "UNKNOWN" ? ExitCode.Unavailable : ExitCode.Refused;
}
