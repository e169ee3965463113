using System.Text;

namespace Diststore.Server.Redis.Protocol;

/// <summary>
/// The texts of errors. Clients decide by the first word, and some by the rest, so those of Redis are kept.
/// </summary>
internal static class Errors
{
    public const string Syntax = "ERR syntax error";
    public const string NoInteger = "ERR value is not an integer or out of range";
    public const string NoFloat = "ERR value is not a valid float";
    public const string NoDatabase = "ERR DB index is out of range";
    public const string WrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
    public const string Malformed =
        "ERR the value does not have the format of its media type; an HTTP client has stored it, and DEL removes it";
    public const string NoScript = "NOSCRIPT No matching script. Please use EVAL.";
    public const string OutOfMemory =
        "OOM command not allowed when used memory > 'maxmemory': the data has reached 90 % of Data:MaxBytes";
    public const string LostPrimary = "LOADING this process reaches no primary; try again, or try another one";
    public const string NoMemory = "LOADING nothing was done: Limits:MaxBytesInFlight is reached; try again";
    public const string EarlierFailed =
        "LOADING nothing was done: the cluster has failed an earlier command of this connection; try again";
    public const string PipelineTooLong =
        "LOADING this command and all later ones were not executed: they exceed Limits:MaxBytesInFlight, "
        + "and the client reads no replies; send shorter pipelines";
    public const string MaxClients = "ERR max number of clients reached";
    public const string TooManySubscriptions = "OOM this process has too many subscriptions";
    public const string TooManyPrefixes = "OOM this process tracks too many prefixes";
    public const string ReplyLost = "ERR done, but the reply was lost";
    public const string TooLarge =
        "ERR the values and replies of this command come to more than 4 MiB; use several commands";

    private const int MaxQuotedBytes = 128;

    public static string NothingDone(string? reason) => $"LOADING nothing was done: {reason}";

    public static string Unknown(string? reason) => $"UNKNOWN the write may have taken effect: {reason}";

    /// <summary>Returns the reason in an error of <see cref="NothingDone"/> or <see cref="Unknown"/>.</summary>
    public static string ReasonOf(string error) => error.Split(": ", 2)[^1];

    /// <summary>Returns the error for an exception. That is a bug.</summary>
    public static string Internal(Exception exception) =>
        $"ERR internal error: {exception.GetType().Name}: {exception.Message}";

    /// <summary>Returns the error that a reply is, or null.</summary>
    public static string? In(ReadOnlySpan<byte> reply) =>
        reply is [(byte)'-', .. var text, _, _] ? Encoding.UTF8.GetString(text) : null;

    /// <summary>Returns whether an error says that the cluster has failed, and not the command.</summary>
    public static bool IsFailure(string? error) => error?.Split(' ', 2)[0] is "LOADING" or "UNKNOWN";

    /// <summary>Returns whether a later attempt can succeed without an operator.</summary>
    public static bool IsTemporary(string? error) =>
        IsFailure(error) || error is TooManySubscriptions or TooManyPrefixes;

    public static string Arity(string command) => $"ERR wrong number of arguments for '{command}' command";

    public static string UnknownCommand(byte[][] arguments) =>
        $"ERR unknown command '{Quote(arguments[0])}', with args beginning with: "
        + string.Concat(arguments.Skip(1).Take(4).Select(static argument => $"'{Quote(argument)}' "));

    public static string UnknownSubcommand(byte[][] arguments) =>
        $"ERR unknown subcommand '{Quote(arguments[1])}' or wrong number of arguments for '{Quote(arguments[0]).ToLowerInvariant()}' command";

    /// <summary>Returns the beginning of an argument as text.</summary>
    public static string Quote(byte[] argument) =>
        Encoding.UTF8.GetString(argument.AsSpan(0, Math.Min(argument.Length, MaxQuotedBytes)));
}
