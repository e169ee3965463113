using System.Globalization;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Health;

/// <summary>Compares the clocks, disks and voters of the nodes. Pure functions of one round of pings.</summary>
internal static class NodeComparison
{
    /// <summary>The number of nodes from which a cluster can have enough voters to survive the loss of one.</summary>
    private const int MinNodesForSeveralVoters = 3;

    /// <summary>
    /// The largest difference of clocks that is accepted. The nodes read their clocks at different moments of a round
    /// of pings, so this limit must exceed the time that a round can take.
    /// </summary>
    private static readonly TimeSpan MaxClockOffset = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Returns the warnings that the nodes report themselves, and those that the comparison finds. Each warning begins
    /// with the name of its node.
    /// </summary>
    /// <param name="all">The replies of one round.</param>
    /// <param name="quota">The value of <c>Data:MaxBytes</c>.</param>
    public static IEnumerable<string> WarningsOf(IReadOnlyCollection<PingReply> all, long quota = 0)
    {
        PingReply? medianNode = FindMedianClock(all);
        PingReply? primary = all.FirstOrDefault(static node => node.Role == NodeRole.Primary);
        long primaryDataBytes = primary?.Details.LiveBytes ?? 0;
        // medianNode is null only if there are no replies, and the lambda then never runs.
        return all.SelectMany(node => WarningsOf(node, medianNode!, primaryDataBytes, quota))
            .Concat(WarnOfOnlyVoter(all));
    }

    private static IEnumerable<string> WarningsOf(
        PingReply node,
        PingReply medianNode,
        long primaryDataBytes,
        long quota
    )
    {
        string[] reported = node.Details.Warnings ?? [];
        IEnumerable<string> found = Compare(node, medianNode, primaryDataBytes, quota);
        return reported.Concat(found).Select(warning => $"{node.Id.Name}: {warning}");
    }

    private static IEnumerable<string> WarnOfOnlyVoter(IReadOnlyCollection<PingReply> all)
    {
        PingReply? onlyVoter = all.FirstOrDefault(static node => node.Voters?.Voters.Length == 1);
        if (onlyVoter is not null && all.Count >= MinNodesForSeveralVoters)
        {
            yield return $"{onlyVoter.Id.Name}: this is the only voter of {all.Count} nodes, so without it no node can "
                + "start and no master can be replaced; add two voters with 'diststore voters add'";
        }
    }

    // Returns the node with the median clock. With an even number of nodes, it takes the earlier of the two middle
    // clocks. So of two clocks that differ, the one that is ahead counts as wrong.
    private static PingReply? FindMedianClock(IReadOnlyCollection<PingReply> all) =>
        all.OrderBy(static node => node.Details.Clock).ElementAtOrDefault((all.Count - 1) / 2);

    private static IEnumerable<string> Compare(PingReply node, PingReply medianNode, long primaryDataBytes, long quota)
    {
        TimeSpan offset = node.Details.Clock - medianNode.Details.Clock;
        if (offset.Duration() > MaxClockOffset)
        {
            string seconds = offset.Duration().TotalSeconds.ToString("N0", CultureInfo.InvariantCulture);
            string direction = offset > TimeSpan.Zero ? "ahead of" : "behind";
            yield return $"its clock is {seconds} s {direction} that of {medianNode.Id.Name}, "
                + "so a second fault could make keys expire at the wrong time; synchronize the clocks";
        }

        // A sync replaces the node's own data, so node.Details.LiveBytes counts as room for the primary's data.
        bool mayBecomeMaster = node.IsEligible && node.Role == NodeRole.Cache;
        if (node.Disk.Space == DiskSpace.Full)
        {
            yield return "its disk is full, so any write to it can fail; "
                + "free space, or give its role away with 'diststore step-down' if it is a master";
        }
        else if (node.Disk.Space == DiskSpace.Low)
        {
            yield return "its disk is nearly full, so writes that store more are refused while it is a master; "
                + "free space, delete keys, or give its role away with 'diststore step-down'";
        }
        else if (mayBecomeMaster && node.Details.FreeBytes + node.Details.LiveBytes < primaryDataBytes)
        {
            yield return "its disk has less room than the masters' data takes, so it may fail as a master; "
                + "free space, or set Masters:Eligible=false";
        }
        else if (node.IsEligible && node.Details.FreeBytes + node.Details.LiveBytes < quota)
        {
            yield return "its disk has less room than Data:MaxBytes allows, so it may be full before the quota; "
                + "free space, or lower the quota with 'diststore config set'";
        }
    }
}
