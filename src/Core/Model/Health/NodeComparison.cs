using System.Globalization;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Health;

/// <summary>Compares the clocks and the disks of the nodes. Pure functions of one round of pings.</summary>
internal static class NodeComparison
{
    /// <summary>The free bytes below which a disk counts as full.</summary>
    private const long MinFreeBytes = 16 << 20;

    /// <summary>
    /// The largest difference of clocks that is accepted. It exceeds the time that a round of pings can take.
    /// </summary>
    private static readonly TimeSpan MaxClockOffset = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Returns the own warnings of all nodes, and those of the comparison. Each begins with the name of its node.
    /// </summary>
    public static IEnumerable<string> WarningsOf(IReadOnlyCollection<PingReply> all)
    {
        PingReply? usual = WithUsualClock(all);
        long needed = all.FirstOrDefault(static node => node.Role == NodeRole.Primary)?.LiveBytes ?? 0;
        return all.SelectMany(node =>
            (node.Warnings ?? []).Concat(Compare(node, usual!, needed)).Select(text => $"{node.Id.Name}: {text}")
        );
    }

    /// <summary>Returns whether the clock of a node differs from those of the others.</summary>
    public static bool HasWrongClock(PingReply node, IEnumerable<PingReply> all) =>
        (node.Clock - WithUsualClock([.. all])?.Clock)?.Duration() > MaxClockOffset;

    // The median. Of two clocks, the earlier one counts: a primary whose clock is ahead deletes keys too early.
    private static PingReply? WithUsualClock(IReadOnlyCollection<PingReply> all) =>
        all.OrderBy(static node => node.Clock).ElementAtOrDefault((all.Count - 1) / 2);

    private static IEnumerable<string> Compare(PingReply node, PingReply usual, long neededBytes)
    {
        TimeSpan offset = node.Clock - usual.Clock;
        if (offset.Duration() > MaxClockOffset)
        {
            yield return string.Create(
                CultureInfo.InvariantCulture,
                $"its clock is {offset.Duration().TotalSeconds:N0} s {(offset > TimeSpan.Zero ? "ahead of" : "behind")} that of {usual.Id.Name}, "
            ) + "so keys expire at the wrong time if the primary changes; synchronize the clocks";
        }

        if (node.FreeBytes < MinFreeBytes)
        {
            yield return "its disk is full, so it cannot work as a master; free space";
        }
        else if (node is { IsEligible: true, Role: NodeRole.Copies } && node.FreeBytes + node.LiveBytes < neededBytes)
        {
            yield return "its disk has less room than the masters' data takes, so it may fail as a master; free space, or set Masters:Eligible=false";
        }
    }
}
