using System.Diagnostics.CodeAnalysis;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands;

/// <summary>
/// A command while it is evaluated: its arguments, its keys and its reply. The methods throw
/// <see cref="CommandException"/> for a wrong argument or a key of another type.
/// </summary>
internal readonly record struct CommandContext(
    DataCommandSpec Spec,
    ClientCommand Command,
    KeySpace Keys,
    RespWriter Reply,
    int PageSplitBytes,
    ScanCursors Cursors
)
{
    private const int MaxOptionBytes = 16;

    /// <summary>The first key, with the prefix of its database.</summary>
    public string Key => Command.Keys[0];

    /// <summary>The second key, with the prefix of its database.</summary>
    public string SecondKey => Command.Keys[1];

    public int KeyCount => Command.Keys.Length;

    /// <summary>The name and the arguments.</summary>
    public byte[][] Arguments => Command.Arguments;

    /// <summary>The number of arguments, including the command's name.</summary>
    public int Count => Arguments.Length;

    /// <summary>The primary's clock in Unix milliseconds.</summary>
    public long Now => Keys.Now.ToUnixTimeMilliseconds();

    /// <summary>Returns an argument. An option at the end can lack its argument, which is a syntax error.</summary>
    public byte[] this[int index] => index < Count ? Arguments[index] : throw new CommandException(Errors.Syntax);

    /// <summary>Returns an argument in upper case, to compare it with the names of options.</summary>
    public static string Option(byte[] argument)
    {
        bool mayBeOption = argument.Length <= MaxOptionBytes && Ascii.IsValid(argument);
        return mayBeOption ? Encoding.ASCII.GetString(argument).ToUpperInvariant() : "";
    }

    public static void Require([DoesNotReturnIf(false)] bool condition, string error)
    {
        if (!condition)
        {
            throw new CommandException(error);
        }
    }

    public static void RequireSyntax(bool condition) => Require(condition, Errors.Syntax);

    public static void RequireNoError(string? error) => Require(error is null, error!);

    public void RequireArity(bool condition)
    {
        if (!condition)
        {
            throw new CommandException(Errors.Arity(Spec.Name));
        }
    }

    public string OptionAt(int index) => Option(this[index]);

    /// <summary>Reads an integer of at least <paramref name="min"/>.</summary>
    public long IntegerAt(int index, string error = Errors.NotAnInteger, long min = long.MinValue)
    {
        Require(Numbers.TryParse(this[index], out long number) && number >= min, error);
        return number;
    }

    /// <summary>Reads a number that may have a fraction, or be infinite.</summary>
    public double FloatAt(int index, string error = Errors.NotAFloat) =>
        Numbers.ParseFloat(this[index]) ?? throw new CommandException(error);

    /// <summary>
    /// Replies that the session must wait for a change of a key, and then send the command again. Returns false, and
    /// writes nothing, if the command must not block, as in a transaction or a script.
    /// </summary>
    /// <param name="nextArguments">Replaces all arguments, including the name, for the next attempts.</param>
    public bool TryBlock(byte[][]? nextArguments = null)
    {
        if (Command.AttemptId is not null)
        {
            Reply.Raw(WouldBlockReply.ReplyOf(nextArguments ?? []));
            Reply.Outcome = CommandStatus.WouldBlock;
        }

        return Command.AttemptId is not null;
    }

    /// <summary>Applies a change to each argument from a position on, and replies how many have succeeded.</summary>
    public void ApplyToEach(int first, Func<byte[], bool> tryChange) =>
        Reply.Integer(Arguments.Skip(first).Count(tryChange));

    /// <summary>Returns the entry of the first key without its value; null if the key does not exist.</summary>
    public EntryHeader? FindKey() => Keys.Find(Key);

    /// <summary>Returns the type of a key. A missing key counts as a string.</summary>
    public ValueKind KindOf(string key) => CollectionValues.KindOf(Keys.Find(key)?.Format);

    /// <summary>Returns whether a key has got another type while the command waits. That is no error.</summary>
    public bool HasWrongTypeAfterWait(int keyIndex) =>
        Command.HasWaited && KindOf(Command.Keys[keyIndex]) != Spec.ValueKind;

    /// <summary>Returns the value of a string; null if the key does not exist.</summary>
    public byte[]? StringOf(string key, string errorForOtherType = Errors.WrongType)
    {
        Require(KindOf(key) == ValueKind.String, errorForOtherType);
        return Keys.ValueOf(key);
    }

    /// <summary>Emits a keyspace event for the first key, which is a string.</summary>
    public void NotifyString(string eventName) => Keys.Notify(KeyEventMask.Strings, eventName, Key);

    /// <summary>Opens a key with the command's type, by default the first key.</summary>
    public Collection Open(Index keyIndex = default) => Open(Command.Keys[keyIndex], Spec.ValueKind);

    /// <summary>Opens the collection of a key. It is empty if the key does not exist.</summary>
    public Collection Open(string key, ValueKind kind) => Collection.Open(Keys, key, kind, PageSplitBytes);

    /// <summary>Begins an empty collection of the command's type, see <see cref="CollectionCommands.Store"/>.</summary>
    public Collection Create() => new(Keys, Key, Spec.ValueKind, PageSplitBytes) { IsTemporary = !Spec.MayWrite };
}
