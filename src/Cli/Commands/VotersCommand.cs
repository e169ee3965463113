using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Server.Hosting;

namespace Diststore.Cli.Commands;

/// <summary>
/// Shows and replaces the voters, which keep the cluster metadata. Runs the server program <c>diststored</c>, because
/// only that program has the cluster key, the secret with which nodes authenticate each other.
/// </summary>
internal sealed class VotersCommand : CliCommand
{
    private readonly Argument<string[]> _request = new("request")
    {
        Description =
            "show (default), add HOST..., remove HOST..., replace OLD NEW, "
            + "or new after the disks of most voters were lost. HOST is an entry of Cluster:Join.",
        HelpName = "REQUEST",
        Arity = ArgumentArity.ZeroOrMore,
    };

    private readonly Option<string?> _config = Daemon.CreateConfigOption();

    private readonly Option<bool> _yes = new("--yes", "-y") { Description = "With new: do not ask for confirmation." };

    public VotersCommand(SharedOptions shared)
        : base(
            "voters",
            "Show or change the voters: the nodes whose majority a failover needs. Exit code 1: a voter is lost.",
            shared,
            "diststore voters",
            "diststore voters replace 10.0.0.13 10.0.0.14"
        )
    {
        AddParameters(_request, _config, _yes);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string[] request = parsed.GetValue(_request) is { Length: > 0 } given ? given : ["show"];
        if (request is ["new"] && !parsed.GetValue(_yes))
        {
            await Terminal.Error.WriteLineAsync(
                "This begins new cluster metadata on the nodes of Cluster:Join. "
                    + "If the former voters still run elsewhere, there are two clusters then."
            );
            if (!await Prompts.ConfirmByTypingAsync(Terminal, "new", "--yes", cancellationToken))
            {
                return ExitCode.Negative;
            }
        }

        string[] settings = Daemon.SettingsArguments(parsed.GetValue(_config), Shared.FolderOf(parsed));
        string output = await new Daemon(Terminal).RunAsync(
            ["--voters", string.Join(' ', request), .. settings],
            cancellationToken
        );
        if (request is ["new"])
        {
            Terminal.Report(
                "the tokens and settings now come from the disks of the listed nodes, so recent revocations may be "
                    + "lost; check 'diststore token list' and 'diststore config'"
            );
        }

        ListedVoter[] voters = Daemon.ParseVoters(output);
        bool isJson = OutputOf(parsed) == OutputKind.Json;
        await Terminal.Text.WriteLineAsync(isJson ? output : string.Join('\n', voters.Select(Line)));

        // After a change, the exit code says that it was done. An address of Cluster:Join may belong to a former voter.
        bool isKnown = voters.Any(static voter => voter.IsMember);
        bool isVoterLost = voters.Any(static voter =>
            voter is { Role: "waiting" } or { IsMember: true, Answers: false }
        );
        return request is ["show"] && (isVoterLost || !isKnown) ? ExitCode.Negative : ExitCode.Success;
    }

    private static string Line(ListedVoter voter)
    {
        string state = voter.Answers ? "answers" : "does not answer";
        return $"{voter.Address}  {voter.Role}  {state}";
    }
}
