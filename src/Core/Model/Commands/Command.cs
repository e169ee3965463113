using System.Text;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// A step of the state machine, which the primary evaluates against the newest state of its keys. It is a
/// <see cref="Writes.Transaction"/>, a <see cref="StoreCommand"/>, or one that only the <see cref="ICommandEngine"/>
/// knows. A command writes ordinary entries, so replication, caches and backups know nothing of commands.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.command")]
public abstract record Command
{
    /// <summary>
    /// The size in bytes above which the arguments make a command large. The primary also ends a batch when its
    /// commands have read, written and replied this much.
    /// </summary>
    public const int MaxBytes = 4 << 20;

    /// <summary>The number of <see cref="AllKeys"/> above which a command is large.</summary>
    public const int MaxKeys = 10_000;

    /// <summary>The limit in bytes for the arguments of a large command.</summary>
    public const int MaxLargeBytes = 64 << 20;

    /// <summary>The maximum number of <see cref="AllKeys"/> of a large command.</summary>
    public const int MaxLargeKeys = 1_000_000;

    /// <summary>The approximate memory that an argument needs besides its content, in bytes.</summary>
    public const int ArgumentOverheadBytes = 32;

    /// <summary>The name of the client's access token, for the history; null without a token.</summary>
    [Id(0)]
    public string? Writer { get; init; }

    /// <summary>The connection that has sent the command; null for a process's own work.</summary>
    [Id(1)]
    public CommandOrigin? Origin { get; init; }

    /// <summary>The name under which an operator finds the command. It has neither a key nor a value.</summary>
    public virtual string Name => GetType().Name;

    /// <summary>
    /// The keys that the command names, with duplicates. Unless it is <see cref="CostClass.Light"/>, it can use further
    /// keys.
    /// </summary>
    public virtual string[] AllKeys => [];

    /// <summary>The keys whose values are needed, and not only their headers.</summary>
    public virtual string[] ValueKeys => [];

    /// <summary>The kind of work that the command needs.</summary>
    public virtual CostClass Cost => CostClass.Heavy;

    /// <summary>True if the command cannot write, and so can run outside the write queue.</summary>
    public virtual bool IsQuery => false;

    /// <summary>True if the result needs <see cref="CommandResult.OtherKeys"/>.</summary>
    public virtual bool WritesOtherKeys => Cost == CostClass.Script;

    /// <summary>True if the command publishes one message, and replies with the number of its receivers.</summary>
    public virtual bool IsPublish => false;

    /// <summary>The approximate memory of this command and of an entry for each key, in bytes.</summary>
    public virtual int SizeBytes => Entry.OverheadBytes + AllKeys.Sum(Entry.SizeOfKey);

    /// <summary>Returns whether the value of one of the <see cref="ValueKeys"/> is worth reading ahead.</summary>
    public virtual bool NeedsValueOf(EntryHeader live) => true;

    /// <summary>Returns the command for a fence: with its keys, so that caches drop them, but without long values.</summary>
    public virtual Command WithoutValues() => this;

    /// <summary>Returns the result of this command if its evaluation was stopped.</summary>
    public virtual CommandResult Refuse(CommandFailure failure) =>
        CommandResult.OfError($"ERR the command was stopped and has changed nothing: {failure.Reason}");

    /// <summary>Returns the sum of the commands' <see cref="SizeBytes"/>.</summary>
    public static int SizeOf(Command[] commands) => commands.Sum(static command => command.SizeBytes);

    /// <summary>Returns whether a member that has come from another process is a valid key or id.</summary>
    public static bool IsValidKey(string? key) => key is not null && KeyRules.FindError(key) is null;
}

/// <summary>The connection of a client.</summary>
/// <param name="Client">The client's address and port.</param>
/// <param name="Process">The name of the node or gateway that serves it.</param>
[GenerateSerializer, Immutable, Alias("diststore.commandorigin")]
public sealed record CommandOrigin([property: Id(0)] string Client, [property: Id(1)] string Process);

/// <summary>The kinds of work that a command can need. Each includes the kinds before it.</summary>
public enum CostClass
{
    /// <summary>Little work on the keys that the command names.</summary>
    Light = 0,

    /// <summary>Work that can take long or wait for the disk, and so needs an <see cref="ICommandThread"/>.</summary>
    Heavy = 1,

    /// <summary>Work of the Lua interpreter. A script could crash it, and so a primary.</summary>
    Script = 2,
}

/// <summary>The ways in which a command ends.</summary>
public enum CommandStatus
{
    /// <summary>The command has run.</summary>
    Ok = 0,

    /// <summary>The reply is an error.</summary>
    Error = 1,

    /// <summary>
    /// A blocking command has found nothing to return. Its sender waits for a change, and sends it again.
    /// </summary>
    WouldBlock = 2,

    /// <summary>A query was stopped by a <see cref="TooCostlyException"/>. No sender gets this status.</summary>
    TooCostly = 3,

    /// <summary>A transaction has not run, because a key of <c>WATCH</c> has changed.</summary>
    Aborted = 4,

    /// <summary>
    /// The command was stopped by a <see cref="MustWaitException"/>, and the reply is the reason. A sender gets that as
    /// the <see cref="PipelineResult.WaitReason"/>.
    /// </summary>
    MustWait = 5,
}

/// <summary>The result of a command.</summary>
/// <param name="Status">The way in which it has ended.</param>
/// <param name="Reply">The reply; null with <see cref="CommandStatus.TooCostly"/>.</param>
/// <param name="MessageIndex">
/// If the command <see cref="Command.IsPublish"/>, the index of its message among those of the batch.
/// </param>
/// <param name="Time">The time that the command took; zero unless it ran on an <see cref="ICommandThread"/>.</param>
/// <param name="OtherKeys">
/// The keys that a script or a flush has changed without naming them. A repeated request has none.
/// </param>
/// <param name="IsOverLimit">
/// True if the error is a limit that is higher for large commands. Such a command ends its pipeline.
/// </param>
/// <param name="Hits">The keys that its queries have found, also within a transaction or a script.</param>
/// <param name="Misses">The keys that those queries have not found.</param>
[GenerateSerializer, Immutable, Alias("diststore.commandresult")]
public readonly record struct CommandResult(
    [property: Id(0)] CommandStatus Status,
    [property: Id(1)] byte[]? Reply,
    [property: Id(2)] int? MessageIndex = null,
    [property: Id(3)] TimeSpan Time = default,
    [property: Id(4)] string[]? OtherKeys = null,
    [property: Id(5)] bool IsOverLimit = false,
    [property: Id(6)] int Hits = 0,
    [property: Id(7)] int Misses = 0
)
{
    /// <summary>
    /// Returns an error, whose reply is one line with a minus sign and the text. The first word of the text is the
    /// error's code. The text may quote the client, so line ends are replaced.
    /// </summary>
    public static CommandResult OfError(string text) =>
        new(CommandStatus.Error, Encoding.UTF8.GetBytes($"-{text.Replace('\r', ' ').Replace('\n', ' ')}\r\n"));

    /// <summary>Returns the text of an error; null for any other result.</summary>
    public string? ReadError() =>
        Status == CommandStatus.Error && Reply is not null ? Encoding.UTF8.GetString(Reply.AsSpan(1..^2)) : null;
}
