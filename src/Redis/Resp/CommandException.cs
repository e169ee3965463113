namespace Diststore.Redis.Resp;

/// <summary>
/// Ends a command with an error reply, as for a wrong argument. The engine then rolls back the command's changes, and
/// drops the beginning of its reply. So a command needs no check after each step.
/// </summary>
/// <param name="error">The text of the error, which begins with its code.</param>
internal sealed class CommandException(string error) : Exception(error);
