using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary.Replica;

/// <summary>
/// Makes one series of the primary's calls to the other master or the witness, one call at a time. A timeout does not
/// show which of the two is sick, so it only makes the registry compare them. If both pass that comparison and the next
/// call times out too, the link between them is cut. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="reporter">Asks for the comparison.</param>
/// <param name="view">The view.</param>
/// <param name="link">The link whose node is called.</param>
/// <param name="onLost">Called with the reason if the primary has to go on without that node.</param>
/// <param name="viewEnded">Ends the calls.</param>
internal sealed class ReplicaCalls(
    NodeContext context,
    FailureReporter reporter,
    MasterView view,
    PeerLink link,
    Action<string> onLost,
    CancellationToken viewEnded
)
{
    private long _replies;
    private bool _haveBothWritten; // since the last reply

    /// <summary>True if the last call got no reply.</summary>
    public bool IsSilent { get; private set; }

    /// <summary>Returns the reply, or null if none came within the reply timeout and the grace period.</summary>
    public async Task<T?> CallAsync<T>(Func<PeerCalls, Task<T>> call, TimeSpan gracePeriod = default)
        where T : class
    {
        string peer = link.Peer.Name;
        bool followsComparison = _haveBothWritten;
        try
        {
            Task<T> sent = reporter.ReportIfLateAsync(view, call(context.Transport.Node(peer)));
            T reply = await sent.WaitAsync(context.Settings.ReplyTimeout + gracePeriod, context.Time, viewEnded);
            _replies++;
            _haveBothWritten = false;
            IsSilent = false;
            return reply;
        }
        catch (Exception e)
        {
            context.Log.CallFailed(peer, ExceptionText.ReasonOf(e));
            if (!viewEnded.IsCancellationRequested)
            {
                OnNoReply(e, followsComparison);
            }

            return null;
        }
    }

    private void OnNoReply(Exception reason, bool followsComparison)
    {
        IsSilent = true;
        if (reason is not TimeoutException)
        {
            onLost("a call to it has failed");
        }
        else if (followsComparison || !(view.OtherInSync || link.IsToWitness))
        {
            // A learner needs no comparison, because it could not replace the primary.
            onLost("it does not answer the primary");
        }
        else
        {
            context.Supervise(CompareAsync());
        }
    }

    private async Task CompareAsync()
    {
        long repliesBefore = _replies;
        if (await reporter.ReportNowAsync(view) && _replies == repliesBefore)
        {
            _haveBothWritten = true;
        }
    }
}
