using Diststore.Redis.Commands;

namespace Diststore.RedisApi.Sessions;

/// <summary>A command as a client sent it.</summary>
/// <param name="Arguments">The name and the arguments; empty if there is an error.</param>
/// <param name="SizeBytes">The approximate memory of the arguments.</param>
/// <param name="Error">The error for the client, if the command could not be read.</param>
/// <param name="ClosesIfRefused">
/// True if the connection closes in case this request is refused. The flag is set for protocol errors, for a lack of
/// memory, and for every inline command.
/// </param>
/// <param name="Skipped">The spec of a command that was skipped at the memory limit, if its name was complete.</param>
internal readonly record struct RespRequest(
    byte[][] Arguments,
    int SizeBytes,
    string? Error = null,
    bool ClosesIfRefused = false,
    CommandSpec? Skipped = null
)
{
    // For the array of the arguments, and for a slot in a queue that grows by doubling.
    private const int OverheadBytes = 96;

    /// <summary>The approximate memory of the whole request, in bytes.</summary>
    public int HeldBytes => SizeBytes + OverheadBytes;
}
