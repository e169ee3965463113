namespace Diststore.Cli.Invocation;

/// <summary>Reads the body of a response.</summary>
internal static class ServerContent
{
    /// <summary>Returns the number of bytes read, or 0 at the end.</summary>
    /// <param name="body">The body.</param>
    /// <param name="buffer">Receives the bytes.</param>
    /// <param name="errorMessage">The message for an incomplete body, without the reason.</param>
    /// <param name="cancellationToken">Cancels the read.</param>
    /// <exception cref="CommandFailedException">The body is incomplete.</exception>
    public static async Task<int> ReadAsync(
        Stream body,
        byte[] buffer,
        string errorMessage,
        CancellationToken cancellationToken
    )
    {
        try
        {
            return await body.ReadAsync(buffer, cancellationToken);
        }
        catch (IOException exception)
        {
            throw new CommandFailedException(
                ExitCode.Unavailable,
                $"{errorMessage}: {exception.Message.TrimEnd('.')}",
                exception
            );
        }
    }
}
