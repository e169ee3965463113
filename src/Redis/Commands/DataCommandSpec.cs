using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands;

[Flags]
internal enum CommandFlags
{
    Read = 0,

    /// <summary>It may write, and so needs the right to write.</summary>
    Write = 1,

    /// <summary>It needs the values of its keys, so the primary prefetches them.</summary>
    ReadsValues = 2,

    /// <summary>It can store more data, so it is refused at the quota (Redis: <c>denyoom</c>).</summary>
    Grows = 4,

    /// <summary>Its reply can be much shorter than its values. Only the sender needs to know that.</summary>
    ShortReply = 8,

    /// <summary>It reads a part of a value. So a strong read runs at the primary.</summary>
    ReadsPart = ShortReply | ReadsValues,

    /// <summary>It can take long, read pages or use random numbers.</summary>
    Slow = 16,

    /// <summary>It may read B+tree pages. <see cref="DataCommands"/> adds this flag for collections.</summary>
    Pages = ReadsValues | Slow,

    /// <summary>It needs only the header of a collection, and so does not get <see cref="Pages"/>.</summary>
    HeaderOnly = 32,

    /// <summary>It only reads, but needs the primary's clock or its tombstones.</summary>
    ReadAtPrimary = 64,

    /// <summary>It finds keys by itself, and so needs a <see cref="KeyScope"/>.</summary>
    Scans = 128,

    /// <summary>It needs the interpreter or the stored scripts.</summary>
    Script = 256 | Scans | Slow,

    /// <summary>It publishes a message.</summary>
    Publish = 512 | Write,
}

/// <summary>The spec of a data command, which the engine evaluates.</summary>
/// <param name="Name">See <see cref="CommandSpec"/>.</param>
/// <param name="Arity">See <see cref="CommandSpec"/>.</param>
/// <param name="Flags">They decide where and on which thread it runs, and which right it needs.</param>
/// <param name="Evaluate">
/// Evaluates it and writes its reply, or throws <see cref="CommandException"/>. Null for a script.
/// </param>
/// <param name="KeySpec">Its keys; null for the first argument.</param>
internal sealed record DataCommandSpec(
    string Name,
    int Arity,
    CommandFlags Flags,
    Action<CommandContext>? Evaluate = null,
    KeySpec? KeySpec = null
) : CommandSpec(Name, Arity)
{
    public KeySpec Keys { get; init; } = KeySpec ?? KeySpec.One;

    /// <summary>The type of the collections that it works on. The command table sets it.</summary>
    public ValueKind ValueKind { get; init; }

    /// <summary>Returns whether the arguments make a command read values, although its flags do not say so.</summary>
    public Func<byte[][], bool>? ReadsValuesWith { get; init; }

    /// <summary>True if it writes only to an optional second key. Without that key, it holds up no write.</summary>
    public bool IsQueryWithOneKey { get; init; }

    /// <summary>
    /// Returns the database that the arguments name for the second key; null if they name no valid one.
    /// </summary>
    public Func<byte[][], int?>? SecondKeyDatabase { get; init; }

    /// <summary>
    /// Returns how the arguments make it wait; null if they do not, or are wrong. See
    /// <see cref="CommandContext.TryBlock"/>.
    /// </summary>
    public Func<byte[][], BlockSpec?>? BlocksWith { get; init; }

    /// <inheritdoc/>
    public override bool MayWrite => Has(CommandFlags.Write);

    public bool Has(CommandFlags flags) => (Flags & flags) == flags;

    /// <summary>
    /// Returns the flags that the primary requires of a command with these keys. They are part of the protocol.
    /// </summary>
    public CommandFlags RequiredFlagsFor(string[] keys) => FlagsFor(keys) & ~CommandFlags.ShortReply;

    /// <summary>Returns the command for the primary.</summary>
    public ClientCommand ToCommand(
        byte[][] arguments,
        string[] keys,
        int protocol,
        KeyScope? scope = null,
        string? writer = null,
        CommandOrigin? origin = null
    )
    {
        CommandFlags flags = FlagsFor(keys);
        flags |= ReadsValuesWith?.Invoke(arguments) == true ? CommandFlags.ReadsValues : 0;
        return new ClientCommand(arguments, keys, flags, protocol, scope) { Writer = writer, Origin = origin };
    }

    /// <summary>
    /// Converts the keys of a command to their stored form, which has the prefix of the database. Returns the error, or
    /// null. A command that may write needs that right for all of its keys. If <paramref name="rights"/> do not allow a
    /// key, <paramref name="keys"/> has only that key.
    /// </summary>
    public string? FindKeys(byte[][] arguments, int database, KeyRights rights, out string[] keys)
    {
        KeySpec spec = Keys.In(arguments);
        int count = spec.CountIn(arguments);
        keys = count > 0 ? new string[count] : [];
        int secondKeyDatabase = SecondKeyDatabase?.Invoke(arguments) ?? database;
        for (int i = 0; i < count; i++)
        {
            string? key = Databases.ToStored(i == 1 ? secondKeyDatabase : database, arguments[spec.PositionOf(i)]);
            if (key is null)
            {
                keys = [];
                return $"ERR the key is longer than {KeyRules.MaxBytes} bytes, where binary bytes count three times "
                    + "and the prefix of databases 1 to 15 counts too; use a hash of it as the key";
            }

            if (!rights.For(MayWrite).Contains(key))
            {
                keys = [key];
                return $"NOPERM this access token {rights.Describe(MayWrite)}, and this key is stored as '{key}'";
            }

            keys[i] = key;
        }

        return null;
    }

    private CommandFlags FlagsFor(string[] keys) =>
        IsQueryWithOneKey && keys.Length == 1 ? Flags & ~(CommandFlags.Write | CommandFlags.Grows) : Flags;
}
