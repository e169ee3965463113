using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes.Repair;

/// <summary>
/// Asks this node and the others for the entries and batches that a damaged store lacks. The constructor must run on
/// the node's scheduler. The methods switch to that scheduler, so any thread may call them.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="versions">Finds entries on this node.</param>
/// <param name="nodes">The names of the nodes, this one included.</param>
/// <param name="cancellationToken">Stops all calls.</param>
internal sealed class RepairSource(
    NodeContext context,
    VersionReader versions,
    string[] nodes,
    CancellationToken cancellationToken
) : IRepairSource
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private readonly TaskFactory _onScheduler = new(
        cancellationToken,
        TaskCreationOptions.None,
        TaskContinuationOptions.None,
        TaskScheduler.Current
    );

    public IReadOnlyList<string> Nodes => nodes;

    public Task<IReadOnlyList<Entry?>> ReadVersionsAsync(IReadOnlyList<KeyVersion> wanted) =>
        _onScheduler.StartNew(() => SearchAsync(wanted)).Unwrap();

    public Task<KeyVersion[]> ReadIndexAsync(string node, long after) =>
        _onScheduler.StartNew(() => ReadIndexOnSchedulerAsync(node, after)).Unwrap();

    public Task<Batch?> ReadBatchAsync(LogPosition last) =>
        _onScheduler.StartNew(() => SearchBatchAsync(new QuarantinedBatchRead(last))).Unwrap();

    private Task<KeyVersion[]> ReadIndexOnSchedulerAsync(string node, long after) =>
        node == context.Name
            ? versions.ReadQuarantinedIndexAsync(after)
            : AskAsync(node, calls => calls.Peer.ReadQuarantinedIndexAsync(after));

    private Task<Entry?[]> ReadVersionsAtAsync(string node, KeyVersion[] wanted) =>
        node == context.Name
            ? versions.ReadAsync(wanted)
            : AskAsync(node, calls => calls.Peer.ReadVersionsAsync(wanted));

    private Task<Reply<Batch>> ReadBatchAtAsync(string node, QuarantinedBatchRead request) =>
        node == context.Name
            ? versions.ReadQuarantinedBatchAsync(request)
            : AskAsync(
                node,
                calls => context.Transport.CallInChunksAsync<Reply<Batch>>(calls, request),
                CallTimeouts.LargeCommand
            );

    private async Task<Batch?> SearchBatchAsync(QuarantinedBatchRead request)
    {
        foreach (string node in nodes)
        {
            Reply<Batch> reply = await ReadBatchAtAsync(node, request);
            if (!reply.IsRefused)
            {
                return reply.Value;
            }
        }

        return null;
    }

    // Asks one node after the other for the versions that are still missing. A null in the result means that no node
    // has the version. A reply has a size limit, so a node may answer only the first few versions. The result then ends
    // before the first unanswered version.
    private async Task<IReadOnlyList<Entry?>> SearchAsync(IReadOnlyList<KeyVersion> wanted)
    {
        var found = new List<Entry?>(new Entry?[wanted.Count]);
        foreach (string node in nodes)
        {
            int[] missing = [.. Enumerable.Range(0, found.Count).Where(i => found[i] is null)];
            if (missing.Length == 0)
            {
                break;
            }

            KeyVersion[] asked = [.. missing.Select(i => wanted[i])];
            Entry?[] answer = await ReadVersionsAtAsync(node, asked);
            for (int i = 0; i < answer.Length; i++)
            {
                found[missing[i]] = asked[i].Matches(answer[i]) ? answer[i] : null;
            }

            if (answer.Length < missing.Length)
            {
                int firstUnanswered = missing[answer.Length];
                found.RemoveRange(firstUnanswered, found.Count - firstUnanswered);
            }
        }

        return found;
    }

    // Retries until the called node answers or leaves the cluster. It may have to open a damaged store first, which can
    // take long.
    private async Task<T> AskAsync<T>(string node, Func<PeerCalls, Task<T>> call, TimeSpan? timeout = null)
        where T : class
    {
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (await context.CallAsync(node, call, timeout) is { } answer)
            {
                return answer;
            }

            if (!context.Transport.Members.Contains(node))
            {
                throw new TimeoutException($"{node} has left");
            }

            await context.Delay(RetryPause);
        }
    }
}
