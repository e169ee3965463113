using System.CommandLine;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Makes a node the primary of a new history. May lose acknowledged writes.</summary>
internal sealed class ForceElectionCommand : ClusterCommand
{
    private const string AcceptName = "--accept-data-loss";

    private readonly Argument<string> _node = new("node")
    {
        Description = "The node whose data the cluster will use.",
        HelpName = "NODE",
    };
    private readonly Option<bool> _accept = new(AcceptName)
    {
        Description = "Do not ask for confirmation. Acknowledged writes may be lost.",
    };

    public ForceElectionCommand(SharedOptions shared, Terminal terminal)
        : base(
            "force-election",
            "Make a node the primary if all masters in sync are lost for good. ACKNOWLEDGED WRITES MAY BE LOST.",
            shared,
            terminal,
            "diststore force-election b"
        )
    {
        AddParameters(_node, _accept);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string node = parsed.GetRequiredValue(_node);
        ClusterState before = await client.Cluster.GetAsync(cancellationToken);

        // Uses standard error, because standard output is only for the result.
        await Terminal.Error.WriteLineAsync(ClusterText.Table(before));
        await Terminal.Error.WriteLineAsync(DescribeLoss(node, before));
        if (!parsed.GetValue(_accept))
        {
            if (await RefusalAsync(client, node, cancellationToken) is { } refusal)
            {
                await Terminal.Error.WriteLineAsync($"The cluster reports: {refusal}.");
            }

            if (!await Prompts.ConfirmByTypingAsync(Terminal, node, AcceptName, cancellationToken))
            {
                return ExitCode.Negative;
            }
        }

        ClusterState state = await client.Cluster.ForceElectionAsync(node, acceptDataLoss: true, cancellationToken);
        return await ClusterText.PrintAsync(
            Terminal,
            OutputOf(parsed),
            $"{node} begins a new history with its data: {ClusterText.Masters(state)}.",
            state
        );
    }

    // If the loss is not accepted, the cluster only describes the data of each node.
    private static async Task<string?> RefusalAsync(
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
        IReadOnlyList<NodeRow> rows = NodeRow.Of(state);
        string[] missing =
        [
            .. rows.Where(row => row.Missing is not null && row.Name != node).Select(static row => row.Name),
        ];
        NodeRow? chosen = rows.FirstOrDefault(row => row.Name == node);
        string loss = chosen?.Node is { IsReachable: true, Last: { } last }
            ? string.Create(
                CultureInfo.InvariantCulture,
                $"{node} holds the log up to {last} (keys: {chosen.Node.Keys:N0}). The cluster loses all later writes"
            )
            : $"The cluster loses all writes that {node} does not have";
        string also = missing.Length > 0 ? $", also those that only {string.Join(" and ", missing)} may have" : "";
        NodeRow? furthest = rows.MaxBy(EndOfLog);
        string better =
            furthest is not null && EndOfLog(furthest).CompareTo(EndOfLog(chosen)) > 0
                ? $" {furthest.Name} holds more of the log, up to {furthest.Last}. Choose it to lose less."
                : "";
        return $"{loss}{also}. All other nodes replace their data with that of {node}.{better}";
    }

    // Compares log positions. The number of keys does not tell which writes are missing.
    private static (long Epoch, long Sequence) EndOfLog(NodeRow? row) =>
        row?.Last?.Split('-') is [var epoch, var sequence]
        && long.TryParse(epoch, NumberStyles.None, CultureInfo.InvariantCulture, out long first)
        && long.TryParse(sequence, NumberStyles.None, CultureInfo.InvariantCulture, out long second)
            ? (first, second)
            : default;
}
