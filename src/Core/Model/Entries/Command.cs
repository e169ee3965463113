using System.Text;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// A Redis command that the primary evaluates against the newest state of its keys. Only an
/// <see cref="ICommandEvaluator"/> knows what a command means. A command writes ordinary entries, so replication,
/// copies and backups know nothing of commands.
/// </summary>
/// <param name="Arguments">The name and the arguments, as the client sent them.</param>
/// <param name="Keys">
/// The keys that the command names. These are the store's keys, which can differ from the Redis keys in
/// <paramref name="Arguments"/>. A script can use further keys.
/// </param>
/// <param name="ReadsValues">
/// True if the command needs the values of these keys, and not only their metadata (<see cref="EntryHead"/>).
/// </param>
/// <param name="Protocol">The version of the Redis protocol (RESP) for the reply: 2 or 3.</param>
/// <param name="Parts">
/// The commands inside this one, such as the commands between <c>MULTI</c> and <c>EXEC</c>. A part has no parts of its
/// own.
/// </param>
/// <param name="Versions">
/// For each of <paramref name="Keys"/>, the version that the key must still have, as after <c>WATCH</c>.
/// </param>
/// <param name="Work">The kind of work that the command needs, including its parts.</param>
/// <param name="Scope">The keys and channels that a script may use; null for other commands.</param>
/// <param name="AttemptId">
/// The unique id of an attempt of a blocking command, which names its receipt; null if the command must not block.
/// </param>
/// <param name="HasWaited">True if an earlier attempt has found nothing.</param>
[GenerateSerializer, Immutable, Alias("diststore.command")]
public sealed record Command(
    [property: Id(0)] byte[][] Arguments,
    [property: Id(1)] string[] Keys,
    [property: Id(2)] bool ReadsValues = false,
    [property: Id(3)] int Protocol = 2,
    [property: Id(4)] Command[]? Parts = null,
    [property: Id(5)] LogPosition[]? Versions = null,
    [property: Id(6)] CommandWork Work = CommandWork.Light,
    [property: Id(7)] ScriptScope? Scope = null,
    [property: Id(8)] string? AttemptId = null,
    [property: Id(9)] bool HasWaited = false
)
{
    /// <summary>
    /// The limit in bytes for the arguments of a command or a transaction. The primary also ends a batch when its
    /// commands have read, written and replied this much.
    /// </summary>
    public const int MaxBytes = 4 << 20;

    /// <summary>The maximum number of keys, including those of the parts.</summary>
    public const int MaxKeys = 10_000;

    /// <summary>The name of the command that does the work of a due row. No client can use this name.</summary>
    public const byte DueRowName = 2;

    /// <summary>The approximate memory that an argument needs besides its content, in bytes.</summary>
    public const int ArgumentOverheadBytes = 32;

    /// <summary>The approximate memory of this command and of an entry for each key, in bytes.</summary>
    public int SizeBytes
    {
        get
        {
            int bytes = SizeOf(Parts);
            foreach (byte[] argument in Arguments)
            {
                bytes += ArgumentOverheadBytes + argument.Length;
            }

            foreach (string key in Keys)
            {
                bytes += Entry.OverheadBytes + (sizeof(char) * key.Length);
            }

            return bytes;
        }
    }

    /// <summary>The number of <see cref="AllKeys"/>.</summary>
    public int KeyCount => Keys.Length + CountKeys(Parts);

    /// <summary>The keys, including those of the parts. A key can occur several times.</summary>
    public string[] AllKeys => Parts is null ? Keys : [.. Keys, .. Parts.SelectMany(static part => part.Keys)];

    /// <summary>The keys whose values are needed, including those of the parts.</summary>
    public string[] ValueKeys
    {
        get
        {
            if (Parts is not null)
            {
                return [.. Parts.SelectMany(static part => part.ValueKeys)];
            }

            return ReadsValues ? Keys : [];
        }
    }

    /// <summary>
    /// Returns the command that does the next step of a due row's work. Its reply is empty, an error, or a status
    /// that says why the elements of a receipt were dropped.
    /// </summary>
    public static Command OfDueRow(string key)
    {
        byte[] name = [DueRowName];

        // The argument names the row. The key only has it read ahead.
        return new Command([name, Encoding.UTF8.GetBytes(key)], [key], ReadsValues: true, Work: CommandWork.Heavy);
    }

    /// <summary>Returns the sum of the commands' <see cref="SizeBytes"/>.</summary>
    public static int SizeOf(ReadOnlySpan<Command> commands)
    {
        int bytes = 0;
        foreach (Command command in commands)
        {
            bytes += command.SizeBytes;
        }

        return bytes;
    }

    /// <summary>Returns the sum of the commands' <see cref="KeyCount"/>.</summary>
    public static int CountKeys(ReadOnlySpan<Command> commands)
    {
        int count = 0;
        foreach (Command command in commands)
        {
            count += command.KeyCount;
        }

        return count;
    }
}

/// <summary>The kinds of work that a command can need. Each includes the kinds before it.</summary>
public enum CommandWork
{
    /// <summary>Little work on the keys that the command names.</summary>
    Light = 0,

    /// <summary>Work that can take long or wait for the disk, and so needs the <see cref="ICommandThread"/>.</summary>
    Heavy = 1,

    /// <summary>Work of the interpreter. A script could crash it, so a script is never sent to two primaries.</summary>
    Script = 2,
}

/// <summary>The keys and channels that a script may use.</summary>
/// <param name="Database">The database that the client has selected.</param>
/// <param name="AllowedPrefix">The prefix that the client's access token requires; empty for none.</param>
[GenerateSerializer, Immutable, Alias("diststore.scriptscope")]
public sealed record ScriptScope([property: Id(0)] int Database, [property: Id(1)] string AllowedPrefix);

/// <summary>The result of a run of commands.</summary>
/// <param name="Replies">
/// The replies to the first commands; at least one, unless the run was withdrawn. The remaining commands were not
/// evaluated, because the batch was full. A reply is <see langword="null"/> if the run was repeated, and the reply was
/// too long for the idempotency record of the earlier attempt.
/// </param>
/// <param name="Versions">
/// The newest version of each key of the evaluated commands. A deleted key has the version of its tombstone. A key with
/// neither an entry nor a tombstone has the version zero.
/// </param>
/// <param name="OtherChanges">The keys that scripts have changed although no command of the run names them.</param>
/// <param name="Times">The time that each evaluated command took; null if the batch had only light commands.</param>
[GenerateSerializer, Immutable, Alias("diststore.runresult")]
public sealed record RunResult(
    [property: Id(0)] byte[]?[] Replies,
    [property: Id(1)] KeyVersion[] Versions,
    [property: Id(2)] KeyVersion[]? OtherChanges = null,
    [property: Id(3)] TimeSpan[]? Times = null
);

/// <summary>Evaluates commands. All that it reads and changes is in the <see cref="KeySpace"/>.</summary>
public interface ICommandEvaluator
{
    /// <summary>Evaluates a command, and returns its reply.</summary>
    /// <exception cref="Stores.StoreFailedException">
    /// The store cannot be read. All other errors are replies.
    /// </exception>
    byte[] Evaluate(Command command, KeySpace keys);
}

/// <summary>The thread that evaluates the batches with heavy commands, so that they do not block the node.</summary>
public interface ICommandThread
{
    /// <summary>
    /// Runs the evaluation of a batch. If <paramref name="clock"/> shows no progress, the process ends.
    /// </summary>
    Task RunAsync(Action evaluate, CommandClock clock);
}
