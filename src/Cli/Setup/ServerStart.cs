using System.Diagnostics;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Setup;

/// <summary>
/// The second half of <c>init</c> and <c>join</c>: starts this machine's server, waits until it is ready, and completes
/// the voters. Each step can be repeated.
/// </summary>
/// <param name="terminal">Receives the progress on standard error.</param>
/// <param name="folder">The folder of the settings.</param>
/// <param name="settings">The settings, which are in place.</param>
/// <param name="timeout">The time limit of each wait for the server.</param>
internal sealed class ServerStart(Terminal terminal, SettingsFolder folder, ServerSettings settings, TimeSpan timeout)
{
    private const int MaxVoterChanges = 5;
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    // A node closes its HTTP port for a moment during its start. After this time without an answer, it has exited.
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(20);

    private readonly PackagedService _service = new(terminal, settings.Program);
    private long? _answeredAt; // the timestamp of the server's last response

    /// <summary>Returns the last sentences for the operator. Never waits for a machine that has not joined.</summary>
    public async Task<string> RunAsync(CancellationToken cancellationToken)
    {
        if (folder.IsPackaged)
        {
            await _service.EnableAndStartAsync(cancellationToken);
        }
        else if (!(await ServerHealth.AskAsync(folder, settings.LocalUrl, cancellationToken)).Answers)
        {
            string program = SettingsFolder.Quote(new ExternalProgram(terminal, settings.Program).Find());
            return "The settings are in place. Start the server with the command below. "
                + "Once it runs, repeat this command, which checks the server"
                + (settings.IsGateway ? ".\n" : " and completes the voters.\n")
                + $"{program} --config {SettingsFolder.Quote(settings.Path)}";
        }

        // The own server answers before the others are asked. So of two machines that join at the same time, at least
        // one finds the other, and completes the voters.
        await WaitAsync(static health => health.Answers, cancellationToken);
        ListedNodes nodes = await ListedNodes.ProbeAsync(settings, cancellationToken);
        foreach (string line in nodes.Lines)
        {
            await terminal.Error.WriteLineAsync(line);
        }

        if (nodes.OfAnotherCluster is [_, ..] others)
        {
            throw new CommandFailedException(
                ExitCode.Refused,
                $"this machine has another cluster key than {string.Join(" and ", others)}. Decide which cluster you "
                    + $"want to keep. {new MachineSetup(terminal, folder).HowToStartOver(settings)}"
            );
        }

        // A gateway needs only one node. A node needs none of the missing ones if the cluster runs without them.
        bool canBecomeReady = settings.IsGateway
            ? nodes.Answering.Length > 0
            : nodes.Missing.Length == 0 || await IsAnyReadyAsync(nodes.Answering, cancellationToken);
        if (!canBecomeReady)
        {
            return $"{settings.Program} runs. {DescribeMissing(nodes.Missing)}";
        }

        await WaitAsync(static health => health.IsReady, cancellationToken);
        if (nodes.Missing.Length > 0)
        {
            return $"{DescribeReady()} {DescribeMissing(nodes.Missing)}";
        }

        if (!settings.IsGateway && settings.Join.Contains(settings.Node.Address))
        {
            await CompleteVotersAsync(cancellationToken);
        }

        return DescribeReady();
    }

    private static string DescribeMissing(string[] hosts) =>
        $"The cluster waits for {string.Join(" and ", hosts)}. "
        + "If a firewall blocks a port, open it, and repeat this command. "
        + "To add a machine that has not joined yet, run on a node: "
        + $"diststore join-file | ssh {hosts[0]} diststore join -";

    private string DescribeReady()
    {
        int redisPort = settings.Redis.Port;
        string redis = redisPort == 0 ? "" : $", and for Redis clients at {settings.RedisHost}:{redisPort}";
        string role = settings.Role switch
        {
            MachineRole.Gateway => "a gateway",
            MachineRole.CacheOnly => "a cache-only node",
            _ => "a node",
        };
        return $"This machine is {role}. {settings.Program} is ready at {settings.LocalUrl}{redis}.";
    }

    // If a single voter has grown to the listed nodes, adds these in one change. Another machine may do the same at
    // this moment, and a change that has timed out may still be done. So each attempt reads the voters again.
    private async Task CompleteVotersAsync(CancellationToken cancellationToken)
    {
        var daemon = new Daemon(terminal);
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                string[] voters = await daemon.ReadVoterHostsAsync(settings.Path, cancellationToken);
                string[] added = [.. settings.Join.Except(voters)];
                if (added.Length > 0 && voters is [var only] && settings.Join.Contains(only))
                {
                    string request = $"add {string.Join(' ', added)}";
                    await daemon.RunAsync(["--config", settings.Path, "--voters", request], cancellationToken);
                    await terminal.Error.WriteLineAsync($"The voters are now {string.Join(", ", settings.Join)}.");
                }
                else if (!voters.ToHashSet().SetEquals(settings.Join))
                {
                    await terminal.Error.WriteLineAsync(
                        $"The voters are {string.Join(", ", voters)}, which differs from the list. "
                            + "To change them, see: diststore voters --help"
                    );
                }

                return;
            }
            catch (CommandFailedException exception) when (attempt < MaxVoterChanges)
            {
                terminal.Report($"reading the voters again: {exception.Message}");
            }
        }
    }

    private async Task<bool> IsAnyReadyAsync(string[] hosts, CancellationToken cancellationToken)
    {
        ServerHealth[] replies = await ServerHealth.AskAsync(folder, settings, hosts, cancellationToken);
        return replies.Any(static health => health.IsReady);
    }

    private async Task WaitAsync(Func<ServerHealth, bool> isReached, CancellationToken cancellationToken)
    {
        long began = Stopwatch.GetTimestamp();
        while (true)
        {
            ServerHealth health = await ServerHealth.AskAsync(folder, settings.LocalUrl, cancellationToken);
            if (health.Answers)
            {
                _answeredAt = Stopwatch.GetTimestamp();
            }

            if (isReached(health))
            {
                return;
            }

            TimeSpan waited = Stopwatch.GetElapsedTime(began);
            bool hasExited = _answeredAt is { } answeredAt && Stopwatch.GetElapsedTime(answeredAt) > MaxSilence;
            if (waited >= timeout || hasExited)
            {
                throw new CommandFailedException(ExitCode.Unavailable, DescribeFailure(health, waited));
            }

            await Task.Delay(PollInterval, TimeProvider.System, cancellationToken);
        }
    }

    private string DescribeFailure(ServerHealth health, TimeSpan waited)
    {
        string text =
            $"{settings.Program} is not ready after {waited.TotalSeconds:0} s: {health.Reason.TrimEnd('.')}. ";
        if (health.Answers)
        {
            text += settings.IsGateway
                ? $"Check that it may reach the TCP port {settings.Silo.GatewayPort} of all nodes. "
                : "Check that the firewalls let all nodes reach each other, in both directions, on the TCP ports "
                    + $"{settings.Silo.Port} and {settings.Cluster.Port} "
                    + $"and the UDP port {settings.Silo.Port}. ";
        }

        string log = folder.IsPackaged ? $"'{_service.LogCommand}'" : "its output";
        return $"{text}See {log}, and then repeat this command";
    }
}
