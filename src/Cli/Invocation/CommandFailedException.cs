namespace Diststore.Cli.Invocation;

/// <summary>A command failed with a message for the user and an <see cref="ExitCode"/>.</summary>
internal class CommandFailedException(int code, string message, Exception? cause = null) : Exception(message, cause)
{
    public int Code { get; } = code;
}
