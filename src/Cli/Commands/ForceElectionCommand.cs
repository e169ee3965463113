using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Makes a node the primary of a new timeline. May lose acknowledged writes.</summary>
internal sealed class ForceElectionCommand : ClusterCommand
{
    private const string AcceptOptionName = "--accept-data-loss";

    private readonly Argument<string> _node = new("node")
    {
        Description = "The node whose data the cluster will use.",
        HelpName = "NODE",
    };
    private readonly Option<bool> _acceptDataLoss = new(AcceptOptionName)
    {
        Description = "Do not ask for confirmation. Acknowledged writes may be lost.",
    };

    public ForceElectionCommand(SharedOptions shared)
        : base(
            "force-election",
            "Make a node the primary if all masters in sync are lost for good. ACKNOWLEDGED WRITES MAY BE LOST.",
            shared,
            "diststore force-election b"
        )
    {
        AddParameters(_node, _acceptDataLoss);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string node = parsed.GetRequiredValue(_node);
        ClusterState stateBefore = await client.Cluster.GetAsync(cancellationToken);

        // Uses standard error, because standard output is only for the result.
        await Terminal.Error.WriteLineAsync(ClusterText.Table(stateBefore));
        await Terminal.Error.WriteLineAsync(DescribeLoss(node, stateBefore));
        if (!parsed.GetValue(_acceptDataLoss))
        {
            if (await GetRefusalReasonAsync(client, node, cancellationToken) is { } refusal)
            {
                await Terminal.Error.WriteLineAsync($"The cluster reports: {refusal}.");
            }

            if (!await Prompts.ConfirmByTypingAsync(Terminal, node, AcceptOptionName, cancellationToken))
            {
                return ExitCode.Negative;
            }
        }

        ClusterState state = await client.Cluster.ForceElectionAsync(node, acceptDataLoss: true, cancellationToken);
        string sentence = $"{node} begins a new timeline with its data: {ClusterText.DescribeMasters(state)}.";
        return await PrintAsync(parsed, ClusterText.Output(state), sentence);
    }

    // Without acceptDataLoss, the cluster refuses the election and describes the data of each node.
    private static async Task<string?> GetRefusalReasonAsync(
        DiststoreClient client,
        string node,
        CancellationToken cancellationToken
    )
    {
        try
        {
            await client.Cluster.ForceElectionAsync(node, acceptDataLoss: false, cancellationToken);
            return null;
        }
        catch (DiststoreRequestException exception) when (exception.Problem == DiststoreProblem.Conflict)
        {
            return exception.Detail;
        }
    }

    private static string DescribeLoss(string node, ClusterState state)
    {
        IReadOnlyList<NodeSummary> rows = NodeSummary.Of(state);
        NodeSummary? chosen = rows.FirstOrDefault(row => row.Name == node);
        string text = $"The cluster loses all writes that {node} does not have";
        if (chosen?.Node is { IsReachable: true, Last: { } last })
        {
            text =
                $"{node} holds the log up to {last} (keys: {chosen.Node.Keys:N0}). The cluster loses all later writes";
        }

        string[] missing =
        [
            .. rows.Where(row => row.Missing is not null && row.Name != node).Select(static row => row.Name),
        ];
        if (missing.Length > 0)
        {
            text += $", also those that only {string.Join(" and ", missing)} may have";
        }

        text += $". At risk are the writes that were acknowledged after {node} left the in-sync set";
        text += ", and any that its disk has lost";
        text += $". All other nodes replace their data with that of {node}.";
        NodeSummary? mostAdvanced = rows.MaxBy(EndOfLog);
        if (mostAdvanced is not null && EndOfLog(mostAdvanced).CompareTo(EndOfLog(chosen)) > 0)
        {
            text +=
                $" {mostAdvanced.Name} holds more of the log, up to {mostAdvanced.LastLogPosition}. Choose it to lose less.";
        }

        return text;
    }

    // Returns the last position in a node's log, or (0, 0) if it is unknown. Nodes are compared by this position,
    // because a node's number of keys does not show which writes the node lacks.
    private static (long Epoch, long Sequence) EndOfLog(NodeSummary? row) =>
        EntryVersion.ParseOrNull(row?.LastLogPosition)?.Position ?? (Epoch: 0, Sequence: 0);
}
