using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>
/// Notices if writes lack a second disk for more than a moment. Until then they wait in the queue, as in a new cluster
/// whose learner is about to be in sync. Afterwards they are refused, so that their senders know that nothing was done,
/// and why. Node scheduler only.
/// </summary>
internal sealed class SecondDiskWatch(NodeContext context, PrimaryState primary, WriteScheduler writeScheduler)
{
    /// <summary>Runs until the role ends.</summary>
    public async Task RunAsync()
    {
        bool hasLackedBefore = false;
        while (!primary.HasEnded)
        {
            bool isLasting = hasLackedBefore && primary.LacksSecondDisk;
            hasLackedBefore = primary.LacksSecondDisk;
            if (isLasting != primary.HasLackedSecondDisk)
            {
                primary.HasLackedSecondDisk = isLasting;
                Report();
            }

            if (isLasting)
            {
                writeScheduler.RefuseQueued(WriteOutcome.Unavailable, primary.ReasonToRefuseOnArrival);
            }

            writeScheduler.Wake(); // Masters:AllowOneDisk may have changed
            await context.DelayToNextPeriod(context.Settings.ReplyTimeout);
        }
    }

    private void Report()
    {
        if (primary.HasLackedSecondDisk)
        {
            context.Log.WritesWaitForDisk(primary.ReasonToRefuseOnArrival!);
            context.Events.WritesWaitForDisk(RefusalText.AdviseOnSecondDisk(primary.View, primary.WitnessTrouble));
        }
        else
        {
            context.Log.WritesGoOn();
            context.Events.WritesGoOn();
        }
    }
}
