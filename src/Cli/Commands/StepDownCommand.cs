using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Moves the role of a master to another node.</summary>
internal sealed class StepDownCommand : ClusterCommand
{
    private readonly Argument<string?> _node = new("node")
    {
        Description = "The master's name. Default: the node at --url, if that is a single address.",
        HelpName = "NODE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    public StepDownCommand(SharedOptions shared)
        : base(
            "step-down",
            "Move the role of a master to another node, without failed writes.",
            shared,
            "diststore step-down a",
            "diststore step-down --url https://10.0.0.11:8444"
        ) => AddParameters(_node);

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string? node = parsed.GetValue(_node);
        if (node is null && Shared.AddressesOf(parsed).Addresses.Length > 1)
        {
            // The request could reach any of the addresses, so an arbitrary node would step down.
            string masters = ClusterText.DescribeMasters(await client.Cluster.GetAsync(cancellationToken));
            throw new UsageException($"with several addresses, the name of the master is required: {masters}");
        }

        ClusterState state = await client.Cluster.StepDownAsync(node, cancellationToken);
        string sentence = $"{node ?? "The node"} has stepped down: {ClusterText.DescribeMasters(state)}.";
        return await PrintAsync(parsed, ClusterText.Output(state), sentence);
    }
}
