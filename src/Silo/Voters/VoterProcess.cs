using System.Net;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Paxos;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Diststore.Silo.Voters;

/// <summary>Where the voters of a cluster are, and where this process keeps its own state.</summary>
/// <param name="Endpoint">The address and port at which this process answers other voters.</param>
/// <param name="Listed">
/// The first voters, as <c>host:port</c>, or as a host that has the port of this process; the same at all processes.
/// </param>
/// <param name="Folder">The folder for the state.</param>
/// <param name="ClusterKeys">The cluster keys; empty for none.</param>
public sealed record VoterOptions(
    IPEndPoint Endpoint,
    IReadOnlyList<string> Listed,
    string Folder,
    IReadOnlyList<string> ClusterKeys
)
{
    /// <summary>The first voters, as <c>host:port</c>.</summary>
    public IReadOnlyList<string> Join { get; } = [.. Listed.Select(entry => WithPort(entry, Endpoint))];

    /// <summary>Returns a host with the port of this process, unless it has one.</summary>
    public string WithPort(string entry) => WithPort(entry, Endpoint);

    private static string WithPort(string entry, IPEndPoint own) =>
        entry.Contains(':', StringComparison.Ordinal) ? entry : $"{entry}:{own.Port}";
}

/// <summary>
/// The voter of this process, and its access to the register. It outlives the hosts of the node, which need the
/// membership before they start.
/// </summary>
public sealed partial class VoterProcess : IVoterTransport, IAsyncDisposable
{
    private static readonly TimeSpan RetryPeriod = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan CheckPeriod = TimeSpan.FromSeconds(30);

    private readonly NodeScheduler _scheduler = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly VoterFolder _folder;
    private readonly WebApplication _app;
    private readonly VoterConnections _others;
    private readonly LocalVoter _own;
    private readonly Voter _voter;
    private readonly string _address; // where it listens
    private readonly ILogger<VoterProcess> _logger;
    private Task _keeping = Task.CompletedTask;

    private VoterProcess(
        VoterOptions options,
        CommonSettings settings,
        VoterFolder folder,
        ILoggerFactory loggers,
        EventRecorder events
    )
    {
        (_folder, _address, _logger) = (folder, $"{options.Endpoint}", loggers.CreateLogger<VoterProcess>());
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(
            new WebApplicationOptions { ApplicationName = "Diststore.Voters" }
        );
        builder.Services.AddSingleton(loggers).AddSingleton(events).AddMetrics();
        PeerIdentity? identity = null;
        if (options.ClusterKeys.Count > 0)
        {
            settings.AddConnectionGuard(builder.Services);
            identity = ClusterKey.IdentityOf(options.ClusterKeys[0], PeerRole.Node, settings.Node.Name);
        }

        VoterServer.Listen(builder, options.Endpoint, options.ClusterKeys);
        _app = builder.Build();
        _others = new VoterConnections(_app.Services, options.Endpoint.Address, identity);
        _voter = new Voter(
            new VoterContext(
                _address,
                [.. options.Join],
                this,
                folder,
                TimeProvider.System,
                new Random(),
                loggers.CreateLogger<Voter>()
            ),
            folder.Saved
        );
        _own = new LocalVoter(_voter, _scheduler);
        _app.Run(context => VoterServer.ServeAsync(context, _own));
        Register = new MetadataClient(this, () => _voter.Addresses, TimeProvider.System);
    }

    /// <summary>The register.</summary>
    public MetadataClient Register { get; }

    /// <summary>The voters that this process sees; none if it is no voter. Thread-safe.</summary>
    public VoterReport Report => _voter.Report;

    /// <summary>Starts to answer other voters.</summary>
    /// <exception cref="ConfigurationException">The folder or the port cannot be used.</exception>
    public static async Task<VoterProcess> StartAsync(
        VoterOptions options,
        CommonSettings settings,
        ILoggerFactory loggers,
        EventRecorder? events = null
    )
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(settings);
        await HostNames.CheckAsync(options.Join);
        VoterFolder folder;
        try
        {
            folder = VoterFolder.Open(options.Folder);
        }
        catch (Exception exception)
            when (exception is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            throw new ConfigurationException(
                $"The voter's folder {options.Folder} cannot be used: {exception.Message}"
            );
        }

        var process = new VoterProcess(options, settings, folder, loggers, events ?? EventRecorder.None);
        if (folder.WasDamaged)
        {
            process.LogDamaged(options.Folder);
        }

        try
        {
            await process._app.StartAsync();
        }
        catch (IOException exception)
        {
            await process.DisposeAsync();
            throw new ConfigurationException(
                $"Cannot listen on {options.Endpoint} (Diststore:Cluster:Port): {exception.Message}"
            );
        }

        return process;
    }

    /// <summary>
    /// Waits until the register can be read and this process has its place among the voters, if it is one.
    /// </summary>
    /// <param name="onWaiting">Called with each reason for waiting.</param>
    /// <param name="stop">Ends the wait.</param>
    public async Task JoinAsync(Action<string> onWaiting, CancellationToken stop)
    {
        ArgumentNullException.ThrowIfNull(onWaiting);
        var log = new RetryLog();
        while (await FindProblemAsync() is { } problem)
        {
            onWaiting(problem);
            if (log.OnFailure(problem))
            {
                LogWaiting(problem);
            }

            await Task.Delay(RetryPeriod, stop);
        }

        // The node joins again if its start fails.
        _keeping = _keeping.IsCompleted ? KeepPlaceAsync() : _keeping;
    }

    /// <inheritdoc/>
    public IVoter At(string address) => address == _address ? _own : _others.At(address);

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _keeping;
        await _app.DisposeAsync();
        _others.Dispose();
        _folder.Dispose();
        _stop.Dispose();
    }

    // Another process may have taken the place meanwhile, or the voters may have changed.
    private async Task KeepPlaceAsync()
    {
        using var timer = new PeriodicTimer(CheckPeriod);
        try
        {
            while (await timer.WaitForNextTickAsync(_stop.Token))
            {
                await FindProblemAsync();
            }
        }
        catch (OperationCanceledException)
        {
            // The process is stopping.
        }
    }

    // Returns why this process does not have its place, or null.
    private async Task<string?> FindProblemAsync()
    {
        try
        {
            return await _own.RunAsync(static voter => voter.TakePlaceAsync()) ? null : "the voters are changing";
        }
        catch (Exception exception) when (exception is MetadataUnavailableException or IOException)
        {
            return _others.RequiringKey is { Count: > 0 } others
                ? $"{string.Join(", ", others)} closed the connection. This node has no cluster key; the others probably have one. "
                    + $"Start it with --key-file FILE, the same as theirs ({exception.Message})"
                : exception.Message;
        }
    }

    [LoggerMessage(
        3201,
        LogLevel.Warning,
        "A file in {Folder} was damaged or cut short; another copy of the state is used"
    )]
    private partial void LogDamaged(string folder);

    [LoggerMessage(3200, LogLevel.Information, "Waiting for the voters: {Reason}")]
    private partial void LogWaiting(string reason);
}
