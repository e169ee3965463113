using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Nodes.Reads;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Repair;

/// <summary>
/// Asks this node and the others for what a damaged store lacks. Create it on the node's scheduler. Then it is
/// thread-safe.
/// </summary>
/// <param name="context">The node.</param>
/// <param name="versions">Searches this node.</param>
/// <param name="nodes">The names of the nodes, this one included.</param>
/// <param name="cancellationToken">Stops all questions.</param>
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
        _onScheduler
            .StartNew(() =>
                node == context.Self.Name
                    ? versions.ReadQuarantinedIndexAsync(after)
                    : AskAsync(node, peer => peer.ReadQuarantinedIndexAsync(after))
            )
            .Unwrap();

    // Asks one node after the other for what is still missing. Each answer may be shorter than the question, and so is
    // the result.
    private async Task<IReadOnlyList<Entry?>> SearchAsync(IReadOnlyList<KeyVersion> wanted)
    {
        var found = new List<Entry?>(new Entry?[wanted.Count]);
        foreach (string node in nodes)
        {
            int[] open = [.. Enumerable.Range(0, found.Count).Where(i => found[i] is null)];
            if (open.Length == 0)
            {
                break;
            }

            KeyVersion[] asked = [.. open.Select(i => wanted[i])];
            Entry?[] answer =
                node == context.Self.Name
                    ? await versions.ReadAsync(asked)
                    : await AskAsync(node, peer => peer.ReadVersionsAsync(asked));
            for (int i = 0; i < answer.Length; i++)
            {
                found[open[i]] = asked[i].Matches(answer[i]) ? answer[i] : null;
            }

            if (answer.Length < open.Length)
            {
                found.RemoveRange(open[answer.Length], found.Count - open[answer.Length]);
            }
        }

        return found;
    }

    // A node may have to open a damaged store first, which can take long.
    private async Task<T> AskAsync<T>(string node, Func<IPeer, Task<T>> call)
        where T : class
    {
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (await context.CallAsync(node, call, context.Settings.ReplyTimeout) is { } answer)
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
