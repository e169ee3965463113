using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Setup;

/// <summary>The result of trying this machine's key at each of the other nodes of <c>Cluster:Join</c>.</summary>
internal sealed class ListedNodes
{
    // The words that the servers print for --probe. The only other one is "silent".
    private const string Answers = "answers";
    private const string Refused = "refused";
    private const string OtherKey = "other-key";
    private const string OtherProtocol = "other-protocol";

    private readonly (string Host, string Port, string Result)[] _nodes;

    private ListedNodes((string Host, string Port, string Result)[] nodes) => _nodes = nodes;

    /// <summary>The nodes that have accepted the key.</summary>
    public string[] Answering => HostsWith(static result => result == Answers);

    /// <summary>The nodes that have not accepted the key, for whatever reason.</summary>
    public string[] Missing => HostsWith(static result => result != Answers);

    /// <summary>
    /// The nodes that have another key. Empty if any node has accepted this machine's key, because the fault is then
    /// theirs.
    /// </summary>
    public string[] OfAnotherCluster => Answering.Length > 0 ? [] : HostsWith(static result => result == OtherKey);

    /// <summary>A line for each node, for the operator.</summary>
    public IEnumerable<string> Lines => _nodes.Select(static node => $"{node.Host}  {Explain(node.Result, node.Port)}");

    /// <summary>Runs the server's program, which also validates the settings and the secrets.</summary>
    /// <param name="terminal">Provides the environment.</param>
    /// <param name="settings">The settings.</param>
    /// <param name="file">The file that has these settings now.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="CommandFailedException">The settings are invalid, or the nodes run another release.</exception>
    public static async Task<ListedNodes> ProbeAsync(
        Terminal terminal,
        ServerSettings settings,
        string file,
        CancellationToken cancellationToken
    )
    {
        var program = new ExternalProgram(terminal, settings.Program);
        string output = await program.RunAsync(["--config", file, "--probe"], cancellationToken, ExitCode.Usage);
        var nodes = new List<(string Host, string Port, string Result)>();
        foreach (string line in output.Split('\n', StringSplitOptions.TrimEntries))
        {
            // A line has the form "host:port result". A gateway's address is never that of a listed node.
            if (
                line.Split(':', ' ') is [var host, var port, var result]
                && (settings.IsGateway || host != settings.Address)
            )
            {
                nodes.Add((host, port, result));
            }
        }

        var listed = new ListedNodes([.. nodes]);
        if (listed.Answering is [] && listed.HostsWith(static result => result == OtherProtocol) is [var other, ..])
        {
            throw new CommandFailedException(
                ExitCode.Refused,
                $"{other} runs a release with another protocol. Install its release on this machine, and try again"
            );
        }

        return listed;
    }

    private static string Explain(string result, string port) =>
        result switch
        {
            Answers => "answers",
            Refused => $"has not joined or started yet, or a firewall rejects the TCP port {port}",
            OtherKey => "has another cluster key",
            OtherProtocol => "runs a release with another protocol",
            _ => $"silent: the machine is off, or a firewall blocks the TCP port {port}",
        };

    private string[] HostsWith(Func<string, bool> hasResult) =>
        [.. _nodes.Where(node => hasResult(node.Result)).Select(static node => node.Host)];
}
