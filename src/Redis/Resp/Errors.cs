using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Writes;

namespace Diststore.Redis.Resp;

/// <summary>
/// The texts of errors. Clients parse the first word and sometimes the rest, so the texts match those of Redis.
/// </summary>
internal static class Errors
{
    public const string Syntax = "ERR syntax error";
    public const string NotAnInteger = "ERR value is not an integer or out of range";
    public const string NotNegatable =
        "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
    public const string NotAFloat = "ERR value is not a valid float";
    public const string DatabaseOutOfRange = "ERR DB index is out of range";
    public const string WrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
    public const string DamagedCollection =
        "ERR a page of this key is missing or damaged; restore a backup, or remove the key with DEL";
    public const string NoScript = "NOSCRIPT No matching script. Please use EVAL.";
    public const string LostPrimary = "LOADING this process reaches no primary; try again, or try another one";
    public const string DiskIsLow = OutOfMemory + RefusalText.DiskLow;

    private const string OutOfMemory = "OOM command not allowed when used memory > 'maxmemory': ";
    private const int MaxQuotedBytes = 128;
    private const int MaxQuotedArguments = 4;

    /// <summary>Returns the error for a write that finds no room. The first words are those of Redis.</summary>
    public static string StoreIsFull(KeySpace keys) =>
        keys.GrowthRefusal == WriteRefusal.DiskLow ? DiskIsLow : OutOfMemory + "the data has reached Data:MaxBytes";

    /// <summary>Returns the error for a command whose evaluation was stopped.</summary>
    public static CommandResult Of(CommandFailure failure, bool isTransaction = false)
    {
        string subject = isTransaction ? "EXECABORT the transaction" : "ERR the command";
        string setting = failure.LargeLimit switch
        {
            LimitKind.Time => " (Redis:MaxCommandTime)",
            LimitKind.Bytes => " (Redis:MaxCommandBytes)",
            _ => "",
        };
        string text = failure.Outcome switch
        {
            WriteOutcome.TooLarge => $"{subject} was stopped and has changed nothing: {failure.Reason}{setting}",
            WriteOutcome.OverQuota => OutOfMemory + failure.Reason,
            _ => $"ERR {failure.Reason}",
        };
        return CommandResult.OfError(text);
    }

    public static string Arity(string command) => $"ERR wrong number of arguments for '{command}' command";

    public static string UnknownCommand(byte[][] arguments)
    {
        IEnumerable<byte[]> firstArguments = arguments.Skip(1).Take(MaxQuotedArguments);
        string quoted = string.Concat(firstArguments.Select(static argument => $"'{ToShortText(argument)}' "));
        return $"ERR unknown command '{ToShortText(arguments[0])}', with args beginning with: {quoted}";
    }

    /// <summary>Returns the error for a command that the client's process knows, but the primary does not.</summary>
    public static string UnknownAtPrimary(byte[] name) =>
        $"ERR unknown command '{ToShortText(name)}': the version of the primary lacks this command "
        + "or this form of it; run the same version on all nodes and gateways";

    public static string UnknownSubcommand(byte[][] arguments)
    {
        string command = ToShortText(arguments[0]).ToLowerInvariant();
        return $"ERR unknown subcommand '{ToShortText(arguments[1])}' or wrong number of arguments for '{command}' command";
    }

    /// <summary>Decodes an argument as UTF-8, cut to a length that suits an error. Adds no quotation marks.</summary>
    public static string ToShortText(byte[] argument) =>
        Encoding.UTF8.GetString(argument.AsSpan(0, Math.Min(argument.Length, MaxQuotedBytes)));
}
