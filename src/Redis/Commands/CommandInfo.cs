using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands;

/// <summary>Says where a command runs.</summary>
internal enum CommandKind
{
    /// <summary>It only reads, so it runs on the entries that the port returns, unless it needs pages.</summary>
    Read = 0,

    /// <summary>It only reads, but needs the primary's clock or its tombstones.</summary>
    ReadAtPrimary = 1,

    /// <summary>It may write, at the primary.</summary>
    Write = 2,

    /// <summary>It concerns the connection or the server, and the session runs it.</summary>
    Session = 3,

    /// <summary>It needs several calls to the cluster, such as one for each page of keys.</summary>
    Alone = 4,

    /// <summary>It needs the interpreter or the stored scripts, at the primary.</summary>
    Script = 5,

    /// <summary>It passes a message through the primary.</summary>
    Publish = 6,

    /// <summary>It changes or describes subscriptions.</summary>
    Listen = 7,
}

/// <summary>The properties of a command.</summary>
[Flags]
internal enum CommandTraits
{
    None = 0,

    /// <summary>It needs the values of its keys, so the primary reads them ahead.</summary>
    ReadsValues = 1,

    /// <summary>It can store more. It is refused if the data is at its quota.</summary>
    Grows = 2,

    /// <summary>
    /// It removes elements. Its reply, or that of its script or transaction, may be their only copy, so it is never
    /// dropped.
    /// </summary>
    Removes = 4,

    /// <summary>It can take long, read pages or use chance.</summary>
    Slow = 8,

    /// <summary>It works on collections. The command table adds it to the rows of their types.</summary>
    Pages = ReadsValues | Slow,

    /// <summary>It needs only the header of a collection, and so does not get <see cref="Pages"/>.</summary>
    HeaderOnly = 16,

    /// <summary>It goes through the keys of a <see cref="KeyScope"/>.</summary>
    Scans = 32,

    /// <summary>A client may send it without an access token.</summary>
    BeforeAuthentication = 1 << 8,

    /// <summary>A subscriber may send it in RESP2.</summary>
    WhileSubscribed = 1 << 9,

    /// <summary>It can change the access token or the protocol, so it waits for all earlier commands.</summary>
    ChangesConnection = 1 << 10,

    /// <summary>It is refused inside MULTI.</summary>
    NotInTransaction = 1 << 11,

    /// <summary>It begins or ends a transaction, and so never becomes a part of one.</summary>
    ControlsTransaction = 1 << 12,

    /// <summary>The session remembers the versions of its keys for the next transaction.</summary>
    Watches = 1 << 13,

    /// <summary>It deletes all keys of a database. The audit log always records it.</summary>
    Flushes = 1 << 14,

    /// <summary>It concerns all databases, and not only the selected one.</summary>
    AllDatabases = 1 << 15,

    /// <summary>Its channel is a shard channel.</summary>
    Sharded = 1 << 16,
}

/// <summary>A row of the command table.</summary>
/// <param name="Name">The name in lower case.</param>
/// <param name="Arity">The number of arguments with the name; if negative, the minimum.</param>
/// <param name="Kind">Says where it runs.</param>
/// <param name="Evaluate">Evaluates it and writes its reply, or throws <see cref="CommandException"/>.</param>
/// <param name="Traits">Its properties.</param>
/// <param name="KeySpec">
/// Its keys; null for the first argument, or for none without <paramref name="Evaluate"/>.
/// </param>
internal record CommandInfo(
    string Name,
    int Arity,
    CommandKind Kind,
    Action<Call>? Evaluate = null,
    CommandTraits Traits = CommandTraits.None,
    KeySpec? KeySpec = null
)
{
    /// <summary>Says which arguments are keys.</summary>
    public KeySpec Keys { get; } = KeySpec ?? (Evaluate is null ? KeySpec.None : KeySpec.One);

    /// <summary>The type of the collections that it works on. The command table sets it.</summary>
    public ValueKind ValueKind { get; init; }

    /// <summary>Returns whether the arguments make a command read values, although its traits do not say so.</summary>
    public Func<byte[][], bool>? ReadsValuesWith { get; init; }

    /// <summary>
    /// Returns the database that the arguments name for the second key; null if they name no valid one.
    /// </summary>
    public Func<byte[][], int?>? SecondKeyDatabase { get; init; }

    /// <summary>
    /// Returns how the arguments make it wait; null if they do not, or are wrong. See <see cref="Call.TryBlock"/>.
    /// </summary>
    public Func<byte[][], BlockSpec?>? BlocksWith { get; init; }

    /// <summary>
    /// Returns whether the arguments make it a <em>setup command</em>, such as SUBSCRIBE. Client libraries send these
    /// when they connect, and never retry them. So a setup command runs even if an earlier command has failed, and a
    /// temporary failure closes the connection.
    /// </summary>
    public Func<byte[][], bool>? IsSetupWith { get; init; }

    /// <summary>True if it can change keys or publish, and so needs the right to write.</summary>
    public bool MayWrite =>
        Kind is CommandKind.Write or CommandKind.Script or CommandKind.Publish || Has(CommandTraits.Flushes);

    /// <summary>True if it finds keys by itself, and so needs a <see cref="KeyScope"/>.</summary>
    public bool NeedsScope => Kind == CommandKind.Script || Has(CommandTraits.Scans);

    public bool Has(CommandTraits traits) => (Traits & traits) == traits;

    /// <summary>Returns whether a command has a valid number of arguments.</summary>
    public bool Takes(int arguments) => Arity > 0 ? arguments == Arity : arguments >= -Arity;

    /// <summary>Returns the command for the primary.</summary>
    public ClientCommand ToCommand(byte[][] arguments, string[] keys, int protocol, KeyScope? scope = null)
    {
        CommandTraits traits = ReadsValuesWith?.Invoke(arguments) == true ? Traits | CommandTraits.ReadsValues : Traits;
        return new ClientCommand(arguments, keys, Kind, traits, protocol, scope);
    }

    /// <summary>
    /// Converts the keys of a command to their stored form, which has the prefix of the database. Returns the error, or
    /// null. If <paramref name="allowedPrefix"/> does not allow a key, <paramref name="keys"/> has only that key.
    /// </summary>
    public string? FindKeys(byte[][] arguments, int database, string allowedPrefix, out string[] keys)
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
                return $"ERR the key is longer than {KeyRules.MaxBytes} bytes as it is stored, "
                    + "with the prefix of its database and with escaped bytes";
            }

            if (!key.StartsWith(allowedPrefix, StringComparison.Ordinal))
            {
                keys = [key];
                return $"NOPERM this token is only for keys that begin with '{allowedPrefix}', "
                    + $"and this key is stored as '{key}'";
            }

            keys[i] = key;
        }

        return null;
    }
}
