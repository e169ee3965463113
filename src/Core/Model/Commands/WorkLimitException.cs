namespace Diststore.Core.Model.Commands;

/// <summary>
/// A command needs more time, memory, reads or writes than it may. The whole command or transaction then changes
/// nothing. A script cannot catch this.
/// </summary>
/// <param name="reason">The limit, as a sentence about the command: "it reads more than 32 MiB".</param>
/// <param name="kind">The kind of the limit.</param>
public sealed class WorkLimitException(string reason, LimitKind kind = LimitKind.Fixed) : Exception(reason)
{
    /// <summary>The kind of the limit.</summary>
    public LimitKind Kind => kind;
}

/// <summary>The kinds of limits of a command.</summary>
public enum LimitKind
{
    /// <summary>A limit that a large command has too, so that a second attempt cannot help.</summary>
    Fixed = 0,

    /// <summary>A time of the <see cref="CommandLimits"/>.</summary>
    Time = 1,

    /// <summary>A size of the <see cref="CommandLimits"/>.</summary>
    Bytes = 2,

    /// <summary>The <see cref="DiskRoom"/>. A second attempt cannot help.</summary>
    Disk = 3,
}
