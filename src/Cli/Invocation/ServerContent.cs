namespace Diststore.Cli.Invocation;

/// <summary>Reads the body of a response.</summary>
internal static class ServerContent
{
    /// <summary>Returns the number of bytes read, or 0 at the end.</summary>
    /// <param name="from">The body.</param>
    /// <param name="buffer">The target.</param>
    /// <param name="error">The message for an incomplete body, without the reason.</param>
    /// <param name="cancellationToken">Cancels the read.</param>
    /// <exception cref="CommandFailedException">The body is incomplete.</exception>
    public static async Task<int> ReadAsync(
        Stream from,
        byte[] buffer,
        string error,
        CancellationToken cancellationToken
    )
    {
        try
        {
            return await from.ReadAsync(buffer, cancellationToken);
        }
        catch (IOException exception)
        {
            throw new CommandFailedException(
                ExitCode.Unavailable,
                $"{error}: {exception.Message.TrimEnd('.')}",
                exception
            );
        }
    }
}
