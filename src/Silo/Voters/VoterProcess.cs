using System.Net;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Paxos;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;

namespace Diststore.Silo.Voters;

/// <summary>The addresses of a cluster's voters, and the settings of the voter in this process.</summary>
/// <param name="Endpoint">The address and port at which this process answers other voters.</param>
/// <param name="Listed">
/// The first voters, as <c>host</c> or <c>host:port</c>. The default port is that of this process. All processes have
/// the same list.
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

    /// <summary>Appends the port of this process to a host that has no port.</summary>
    public string WithPort(string entry) => WithPort(entry, Endpoint);

    private static string WithPort(string entry, IPEndPoint own) =>
        entry.Contains(':', StringComparison.Ordinal) ? entry : $"{entry}:{own.Port}";
}

/// <summary>
/// The voter of this process, and its access to the cluster metadata. It outlives the hosts of the node, which need
/// the membership before they start.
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
    private Task _slotCheck = Task.CompletedTask;

    private VoterProcess(
        VoterOptions options,
        CommonSettings settings,
        VoterFolder folder,
        ILoggerFactory loggers,
        EventRecorder events
    )
    {
        _folder = folder;
        _address = $"{options.Endpoint}";
        _logger = loggers.CreateLogger<VoterProcess>();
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
        var voterContext = new VoterContext(
            _address,
            [.. options.Join],
            this,
            folder,
            TimeProvider.System,
            new Random(),
            loggers.CreateLogger<Voter>()
        );
        _voter = new Voter(voterContext, folder.Saved);
        _own = new LocalVoter(_voter, _scheduler);
        _app.Run(context => VoterServer.ServeAsync(context, _own));
        Metadata = new MetadataClient(this, () => _voter.Addresses, TimeProvider.System);
    }

    /// <summary>The client for the cluster metadata.</summary>
    public MetadataClient Metadata { get; }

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
    /// Waits until the cluster metadata can be read. If this process is a voter, also waits until it has its slot in
    /// the voter set.
    /// </summary>
    /// <param name="onWaiting">Called with each reason for waiting.</param>
    /// <param name="stop">Ends the wait.</param>
    public async Task JoinAsync(Action<string> onWaiting, CancellationToken stop)
    {
        ArgumentNullException.ThrowIfNull(onWaiting);
        var log = new RetryLog();
        while (await TakeSlotAsync() is { } problem)
        {
            onWaiting(problem);
            if (log.OnFailure(problem))
            {
                LogWaiting(problem);
            }

            await Task.Delay(RetryPeriod, stop);
        }

        // If the node's start fails, it calls this method again. The check must not run twice then.
        if (_slotCheck.IsCompleted)
        {
            _slotCheck = CheckSlotPeriodicallyAsync();
        }
    }

    /// <inheritdoc/>
    public IVoter At(string address) => address == _address ? _own : _others.At(address);

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _slotCheck;
        await _app.DisposeAsync();
        _others.Dispose();
        _folder.Dispose();
        _stop.Dispose();
    }

    // Another process may have taken the slot meanwhile, or the voters may have changed.
    private async Task CheckSlotPeriodicallyAsync()
    {
        using var timer = new PeriodicTimer(CheckPeriod);
        try
        {
            while (await timer.WaitForNextTickAsync(_stop.Token))
            {
                await TakeSlotAsync();
            }
        }
        catch (OperationCanceledException)
        {
            // The process is stopping.
        }
    }

    // Takes the slot of this process in the voter set, if it has one. Returns the reason if that fails, or else null.
    private async Task<string?> TakeSlotAsync()
    {
        try
        {
            bool hasSlot = await _own.RunAsync(static voter => voter.JoinAsync());
            return hasSlot ? null : "the voters are changing";
        }
        catch (Exception exception) when (exception is MetadataUnavailableException or IOException)
        {
            IReadOnlyList<string> refusing = _others.AddressesRequiringKey;
            if (refusing.Count == 0)
            {
                return exception.Message;
            }

            return $"{string.Join(", ", refusing)} closed the connection. "
                + "This node has no cluster key; the others probably have one. "
                + $"Start it with --key-file FILE, the same as theirs ({exception.Message})";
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
