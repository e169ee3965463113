using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes.Repair;

/// <summary>
/// Asks this node and the others for the entries that a damaged store lacks. The constructor must run on the node's
/// scheduler. The methods switch to that scheduler, so any thread may call them.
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

    private Task<KeyVersion[]> ReadIndexOnSchedulerAsync(string node, long after) =>
        node == context.Name
            ? versions.ReadQuarantinedIndexAsync(after)
            : AskAsync(node, peer => peer.ReadQuarantinedIndexAsync(after));

    private Task<Entry?[]> ReadVersionsAtAsync(string node, KeyVersion[] wanted) =>
        node == context.Name ? versions.ReadAsync(wanted) : AskAsync(node, peer => peer.ReadVersionsAsync(wanted));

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
    private async Task<T> AskAsync<T>(string node, Func<IPeer, Task<T>> call)
        where T : class
    {
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (await context.CallAsync(node, api => call(api.Peer)) is { } answer)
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
