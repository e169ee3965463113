using System.Runtime.InteropServices;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>
/// The last jump of the cluster's time, as after the correction of a clock. The times of earlier records are wrong by an
/// unknown amount. It is only certain that these records precede the jump.
/// </summary>
/// <param name="Time">The time after the jump, in Unix milliseconds.</param>
/// <param name="Sequence">The last sequence that was written before it.</param>
public sealed record TimeJump(long Time, long Sequence)
{
    /// <summary>Reads the last jump; null if there was none.</summary>
    public static TimeJump? Load(KeySpace keys) =>
        MemoryMarshal.Cast<byte, long>(keys.StateOf(SystemKeys.TimeJump, needsValue: true).Value)
            is [var time, var sequence]
            ? new TimeJump(time, sequence)
            : null;

    /// <summary>Returns both numbers, little-endian.</summary>
    public byte[] Encode() => [.. MemoryMarshal.AsBytes<long>([Time, Sequence])];
}
