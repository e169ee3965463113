using System.Net;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Hosting;
using Diststore.Server.Settings.Cluster;
using Diststore.Server.Settings.Sections;
using Diststore.Silo.Configuration;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// The only voter of a cluster, in a process without a node. So either of two nodes can be lost, and a test can stop
/// the voter while all nodes run.
/// </summary>
internal sealed class SeparateVoter : IDisposable
{
    public const string Argument = "voter";

    private const string Started = "The voter answers.";

    private readonly TempDirectory _directory = new();
    private readonly IReadOnlyList<string> _command;
    private ChildProcess? _process;

    private SeparateVoter(NetworkNamespace? network, string clusterId, string? key, IEnumerable<string> settings)
    {
        Address = $"{network?.Address ?? IPAddress.Loopback}:{Ports.Free(1, [IPAddress.Loopback])[0]}";
        string[] command =
        [
            "dotnet",
            typeof(SeparateVoter).Assembly.Location,
            Argument,
            Address,
            Folder,
            clusterId,
            string.Join(';', settings),
            .. key is null ? Array.Empty<string>() : [key],
        ];
        _command = network?.Wrap(command) ?? command;
    }

    /// <summary>The address for the setting <c>Cluster:Join</c>.</summary>
    public string Address { get; }

    private string Folder => Path.Combine(_directory.Path, "state");

    /// <summary>Starts a voter and waits until it answers. It founds an open cluster with the settings.</summary>
    public static async Task<SeparateVoter> StartAsync(
        NetworkNamespace? network,
        string clusterId,
        string? key,
        params IEnumerable<string> settings
    )
    {
        var voter = new SeparateVoter(network, clusterId, key, settings);
        try
        {
            await voter.RunAsync();
            return voter;
        }
        catch
        {
            voter.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Runs the program of the process. It exits when its standard input closes, so it never outlives the test.
    /// </summary>
    public static async Task RunProgramAsync(string[] args)
    {
        var local = new ConfigurationChange
        {
            Settings = args[3]
                .Split(';')
                .Select(static setting => setting.Split('=', 2))
                .Where(static pair => ClusterSettings.Default.Values.ContainsKey(pair[0]))
                .ToDictionary(static pair => pair[0], static pair => pair[1]),
        };
        var options = new VoterOptions(IPEndPoint.Parse(args[0]), [args[0]], args[1], args[4..])
        {
            ReadOffer = () => new FoundingOffer(Argument, RequiresTokens: false, local, Saved: null),
        };
        var settings = new VoterSettings { Node = { Name = Argument }, Cluster = { Id = args[2] } };
        await using VoterProcess voter = await VoterProcess.StartAsync(options, settings, NullLoggerFactory.Instance);
        await voter.JoinAsync(static _ => { }, CancellationToken.None);
        await Console.Out.WriteLineAsync(Started);
        await using Stream input = Console.OpenStandardInput();
        await input.CopyToAsync(Stream.Null);
    }

    /// <summary>Kills the process. Connections to it are refused.</summary>
    public void Stop() => _process!.Kill();

    /// <summary>Starts the process again and waits until it answers.</summary>
    public async Task RunAsync()
    {
        _process?.Dispose();
        _process = ChildProcess.Start(_directory.Path, $"voter-{Guid.NewGuid():N}", _command);
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    _process.Output.Contains(Started, StringComparison.Ordinal) ? null : "the voter has not started"
                ),
            Eventually.Timeout,
            () => _process.Tail()
        );
    }

    /// <summary>Restarts the process without its state, as after the loss of its disk.</summary>
    public async Task LoseStateAsync()
    {
        Stop();
        Directory.Delete(Folder, recursive: true);
        await RunAsync();
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _process?.Dispose();
        _directory.Dispose();
    }

    private sealed record VoterSettings : CommonSettings
    {
        public override ClusterOptions Cluster { get; } = new SharedClusterOptions();

        private sealed record SharedClusterOptions : ClusterOptions;
    }
}
