using System.Diagnostics.CodeAnalysis;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Blocking;
using Diststore.Server.Redis.Collections;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>
/// A command while it is evaluated: its arguments, its keys and its reply. The methods throw
/// <see cref="CommandException"/> for a wrong argument or a key of another type.
/// </summary>
internal readonly record struct Call(
    CommandEvaluator Evaluator,
    CommandInfo Info,
    Command Command,
    KeySpace Keys,
    RespWriter Reply
)
{
    private const int MaxOptionBytes = 16;

    /// <summary>The first key, as it is stored.</summary>
    public string Key => Command.Keys[0];

    /// <summary>The number of arguments with the name.</summary>
    public int Count => Command.Arguments.Length;

    /// <summary>The primary's clock in Unix milliseconds.</summary>
    public long Now => Keys.Now.ToUnixTimeMilliseconds();

    /// <summary>Returns an argument. An option at the end can lack its argument, which is a syntax error.</summary>
    public byte[] this[int index] =>
        index < Count ? Command.Arguments[index] : throw new CommandException(Errors.Syntax);

    /// <summary>Returns an argument in upper case, to compare it with the names of options.</summary>
    public static string Option(byte[] argument)
    {
        bool mayBeOption = argument.Length <= MaxOptionBytes && Ascii.IsValid(argument);
        return mayBeOption ? Encoding.ASCII.GetString(argument).ToUpperInvariant() : "";
    }

    /// <summary>Ends the command with an error if the condition is false.</summary>
    public static void Require([DoesNotReturnIf(false)] bool condition, string error)
    {
        if (!condition)
        {
            throw new CommandException(error);
        }
    }

    public string OptionAt(int index) => Option(this[index]);

    /// <summary>Reads an integer of at least <paramref name="min"/>.</summary>
    public long IntegerAt(int index, string error = Errors.NoInteger, long min = long.MinValue)
    {
        Require(Numbers.TryParse(this[index], out long number) && number >= min, error);
        return number;
    }

    /// <summary>Reads a number that may have a fraction, or be infinite.</summary>
    public double FloatAt(int index, string error = Errors.NoFloat) =>
        Numbers.ParseFloat(this[index]) ?? throw new CommandException(error);

    /// <summary>
    /// Replies that the session must wait for a change of a key, and then send the command again. Returns false, and
    /// writes nothing, if the command must not block, as in a transaction or a script.
    /// </summary>
    /// <param name="nextArguments">Replaces all arguments, with the name, for the next attempts.</param>
    public bool TryBlock(byte[][]? nextArguments = null)
    {
        if (Command.AttemptId is not null)
        {
            Reply.Raw(NothingFound.ReplyOf(nextArguments ?? []));
        }

        return Command.AttemptId is not null;
    }

    /// <summary>Returns whether a key has got another type while the command waits. That is no error.</summary>
    public bool WaitsDespiteType(string key, ValueKind kind) =>
        Command.HasWaited && CollectionValues.KindOf(Keys.Find(key)?.ContentType) != kind;

    /// <summary>Returns the value of a string; null if the key does not exist.</summary>
    public byte[]? StringOf(string key)
    {
        Require(CollectionValues.KindOf(Keys.Find(key)?.ContentType) == ValueKind.String, Errors.WrongType);
        return Keys.ValueOf(key);
    }

    /// <summary>Opens the collection of a key. It is empty if the key does not exist.</summary>
    public Collection Open(string key, ValueKind kind) => Collection.Open(Keys, key, kind, Evaluator.PageBytes);

    /// <summary>Begins an empty collection. When it is saved, it replaces the key with its type and expiry.</summary>
    public Collection Create(string key, ValueKind kind) => Collection.Create(Keys, key, kind, Evaluator.PageBytes);
}
