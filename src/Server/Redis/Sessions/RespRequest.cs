namespace Diststore.Server.Redis.Sessions;

/// <summary>A command as a client sent it.</summary>
/// <param name="Arguments">The name and the arguments; empty if there is an error.</param>
/// <param name="SizeBytes">The approximate memory of the arguments.</param>
/// <param name="Error">The error for the client, if the command could not be read.</param>
/// <param name="ClosesIfRefused">
/// True if the connection closes in case this request is refused. The flag is set for protocol errors, for a lack of
/// memory, and for every inline command.
/// </param>
/// <param name="IsSkippedSetup">True if a setup command was skipped at the memory limit.</param>
internal readonly record struct RespRequest(
    byte[][] Arguments,
    int SizeBytes,
    string? Error = null,
    bool ClosesIfRefused = false,
    bool IsSkippedSetup = false
);
