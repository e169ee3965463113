namespace Diststore.Core.Model.Commands;

/// <summary>
/// The limits of one command, script or transaction. A command that exceeds a limit has changed nothing. So it can run
/// again as a <em>large command</em>: alone, and with higher limits.
/// </summary>
/// <param name="Time">Its time, see <see cref="CommandClock"/>.</param>
/// <param name="LuaTime">The part of that time which the interpreter may use.</param>
/// <param name="WrittenBytes">The size of the entries and messages that it writes, and also of its reply.</param>
/// <param name="WrittenEntries">The number of those entries. Each is work for the store, however short it is.</param>
/// <param name="ReadBytes">The size of the entries that it reads from the store.</param>
/// <param name="LuaBytes">The memory for a script's data and garbage.</param>
/// <param name="LuaTableKeys">
/// The most keys in one table of a script, apart from its array part. If a table grows, one instruction inserts all its
/// keys again. A script can choose numbers that all collide then: 32,768 of them take 1.5 s, and 131,072 take 24 s.
/// </param>
/// <param name="IsLarge">True for the limits of large commands.</param>
public sealed record CommandLimits(
    TimeSpan Time,
    TimeSpan LuaTime,
    long WrittenBytes,
    int WrittenEntries,
    long ReadBytes,
    long LuaBytes,
    int LuaTableKeys,
    bool IsLarge = false
)
{
    /// <summary>
    /// The free disk space that a master needs for each written byte. A batch lies in the redo log, in RocksDB's log
    /// and in a table file, and a fold can store it as pending too. Up to four times its size was measured, and the
    /// fifth part is a margin.
    /// </summary>
    public const int DiskBytesPerWrittenByte = 5;

    /// <summary>A command is stuck if it makes no progress for this much longer than its time limit.</summary>
    public static readonly TimeSpan StuckMargin = TimeSpan.FromSeconds(10);

    /// <summary>The limits of a first attempt.</summary>
    public static CommandLimits Normal { get; } =
        new(
            TimeSpan.FromSeconds(1),
            TimeSpan.FromMilliseconds(200),
            WrittenBytes: 16 << 20,
            WrittenEntries: 32 << 10,
            ReadBytes: 32 << 20,
            LuaBytes: 64 << 20,
            LuaTableKeys: 1 << 14
        );

    /// <summary>Returns the limits of large commands for the two settings; null if the time is zero.</summary>
    public static CommandLimits? Large(TimeSpan time, long bytes) =>
        time == TimeSpan.Zero
            ? null
            : new(time, time, bytes, int.MaxValue, 4 * bytes, 4 * bytes, LuaTableKeys: 1 << 17, IsLarge: true);
}
