namespace Diststore.Core.Model.Entries;

/// <summary>
/// A command needs more time, memory, reads or writes than it may. The whole command or transaction then changes
/// nothing. A script cannot catch this.
/// </summary>
/// <param name="reason">The limit, as a sentence about the command: "it reads more than 32 MiB".</param>
/// <param name="setting">The setting that limits a large command instead; null if a second attempt cannot help.</param>
public sealed class WorkLimitException(string reason, string? setting = null) : Exception(reason)
{
    /// <summary>The setting that limits a large command instead; null if a second attempt cannot help.</summary>
    public string? Setting => setting;
}
