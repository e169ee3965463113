using System.Net;
using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Silo.Configuration;

namespace Diststore.Silo.Voters;

/// <summary>The addresses of a cluster's voters, and the settings of the voter in this process.</summary>
/// <param name="Endpoint">The address and port at which this process answers other voters.</param>
/// <param name="JoinEntries">
/// The setting <c>Cluster:Join</c>: the voters with which the cluster began, as <c>host</c> or <c>host:port</c>. An
/// entry without a port has the port of <paramref name="Endpoint"/>. All processes have the same list.
/// </param>
/// <param name="Folder">The folder for the voter's state.</param>
/// <param name="ClusterKeys">The cluster keys; empty for none.</param>
public sealed record VoterOptions(
    IPEndPoint Endpoint,
    IReadOnlyList<string> JoinEntries,
    string Folder,
    IReadOnlyList<string> ClusterKeys
)
{
    /// <summary>The timeouts.</summary>
    public VoterTimeouts Timeouts { get; init; } = VoterTimeouts.Default;

    /// <summary>Returns the contribution of this process to a first configuration. Thread-safe.</summary>
    public required Func<FoundingOffer> ReadOffer { get; init; }

    /// <summary>The entries of <see cref="JoinEntries"/>, each completed to <c>host:port</c>.</summary>
    public IReadOnlyList<string> JoinAddresses => [.. JoinEntries.Select(WithPort)];

    /// <summary>Appends the port of <see cref="Endpoint"/> to a host that has no port.</summary>
    public string WithPort(string entry) => entry.Contains(':') ? entry : $"{entry}:{Endpoint.Port}";
}

/// <summary>
/// The voter of this process, and its access to the cluster metadata. The voter runs outside the node's .NET host for
/// two reasons: a restart of the node replaces the host, and the host cannot start without the membership. A
/// <em>slot</em> is a member of the set of voters: an address and the id of the voter there. A process without a slot
/// does not vote.
/// </summary>
public sealed partial class VoterProcess : IVoterTransport, IAsyncDisposable
{
    private static readonly TimeSpan JoinRetryPeriod = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan SlotCheckPeriod = TimeSpan.FromSeconds(30);

    private readonly NodeScheduler _scheduler = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly VoterFolder _folder;
    private readonly WebApplication _httpServer;
    private readonly VoterConnections _otherVoters;
    private readonly LocalVoter _scheduledVoter; // runs the calls to _voter on _scheduler
    private readonly Voter _voter;
    private readonly string _address; // where this process listens for other voters
    private readonly ILogger<VoterProcess> _logger;
    private readonly string[] _joinAddresses;
    private readonly NameCache _names;
    private readonly Func<FoundingOffer> _readOffer;
    private Task _slotCheck = Task.CompletedTask;
    private volatile string? _notCountedReason = "the voter does not count yet";

    private VoterProcess(
        VoterOptions options,
        CommonSettings settings,
        VoterFolder folder,
        ILoggerFactory loggers,
        EventRecorder events
    )
    {
        _folder = folder;
        _readOffer = options.ReadOffer;
        _names = settings.Names;
        _address = $"{options.Endpoint}";
        _joinAddresses = [.. options.JoinAddresses];
        _logger = loggers.CreateLogger<VoterProcess>();
        Telemetry.SuppressRequestTags();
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
        _httpServer = builder.Build();
        _otherVoters = new VoterConnections(_httpServer.Services, _names, options.Endpoint.Address, identity);
        var voterContext = new VoterContext(
            _address,
            _joinAddresses,
            this,
            folder,
            TimeProvider.System,
            new Random(),
            loggers.CreateLogger<Voter>()
        )
        {
            Timeouts = options.Timeouts,
        };
        _voter = new Voter(voterContext, folder.Saved);
        _scheduledVoter = new LocalVoter(_voter, _scheduler);
        _httpServer.Run(context => VoterServer.ServeAsync(context, _scheduledVoter, _readOffer));
        Metadata = new MetadataClient(this, () => _voter.Addresses, TimeProvider.System)
        {
            Timeouts = options.Timeouts,
            OwnAddress = _address,
        };
    }

    /// <summary>The client for the cluster metadata.</summary>
    public MetadataClient Metadata { get; }

    /// <summary>The voters that this process sees; empty if this process is not a voter. Thread-safe.</summary>
    public VoterReport Report => _voter.Report;

    /// <summary>The reason why this voter has not counted since its start, or null. Thread-safe.</summary>
    public string? NotCountedReason => _notCountedReason;

    /// <summary>Starts to answer other voters.</summary>
    /// <exception cref="ConfigurationException">The folder or the port cannot be used.</exception>
    public static async Task<VoterProcess> StartAsync(
        VoterOptions options,
        CommonSettings settings,
        ILoggerFactory loggers,
        EventRecorder? events = null
    )
    {
        await HostNames.CheckAsync(settings.Names, options.JoinAddresses);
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
            await process._httpServer.StartAsync();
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
    /// Waits until the cluster metadata can be read. If this process is a voter, also waits until its slot holds the
    /// voter's present id and address. Then keeps checking the slot in the background.
    /// </summary>
    /// <param name="onWaiting">Called with each reason for waiting.</param>
    /// <param name="stop">Ends the wait.</param>
    public async Task JoinAsync(Action<string> onWaiting, CancellationToken stop)
    {
        var logFilter = new RetryLog();
        while (await UpdateSlotAsync() is { } problem)
        {
            onWaiting(problem);
            if (logFilter.OnFailure(problem))
            {
                LogWaiting(problem);
            }

            await Task.Delay(JoinRetryPeriod, stop);
        }

        // If the node's start fails, NodeSupervisor may call this method again. The periodic check of the slot then
        // runs already, and must not be started a second time.
        if (_slotCheck.IsCompleted)
        {
            _slotCheck = CheckSlotPeriodicallyAsync();
        }
    }

    /// <summary>Returns the offers of all nodes of <c>Cluster:Join</c>.</summary>
    /// <exception cref="ConfigurationException">A node does not answer. It could have the newest tokens.</exception>
    public Task<FoundingOffer[]> AskFoundersAsync() => Task.WhenAll(_joinAddresses.Select(AskFounderAsync));

    /// <inheritdoc/>
    public IVoter At(string address) => address == _address ? _scheduledVoter : _otherVoters.At(address);

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _slotCheck;
        await _httpServer.DisposeAsync();
        _otherVoters.Dispose();
        _folder.Dispose();
        _stop.Dispose();
    }

    private async Task<FoundingOffer> AskFounderAsync(string address)
    {
        try
        {
            return address == _address ? _readOffer() : await _otherVoters.AskForOfferAsync(address);
        }
        catch (MetadataUnavailableException exception)
        {
            throw new ConfigurationException($"At {address}: {exception.Message}");
        }
        catch (Exception exception) when (exception is HttpRequestException or TimeoutException or IOException)
        {
            throw new ConfigurationException(
                $"{address} does not answer, but the first configuration needs all nodes of Cluster:Join. "
                    + "Start that node with this release, or correct the list."
            );
        }
    }

    // Another process may have taken the slot meanwhile, or the voters may have changed.
    private async Task CheckSlotPeriodicallyAsync()
    {
        using var timer = new PeriodicTimer(SlotCheckPeriod);
        try
        {
            await WaitUntilCountedAsync();
            while (await timer.WaitForNextTickAsync(_stop.Token))
            {
                await UpdateSlotAsync();
            }
        }
        catch (OperationCanceledException)
        {
            // The process is stopping.
        }
    }

    private async Task WaitUntilCountedAsync()
    {
        var logFilter = new RetryLog();
        while (true)
        {
            VoterId[] others = await _scheduledVoter.RunAsync(static voter =>
                voter.FindVotersThatCannotCallBackAsync()
            );
            if (others.Length == 0)
            {
                _notCountedReason = null;
                return;
            }

            string addresses = string.Join(", ", others.Select(static voter => voter.Address));
            string reason = await AddHostNamesAsync($"the voter does not count yet: {addresses} cannot reach it");
            _notCountedReason = reason;
            if (logFilter.OnFailure(reason))
            {
                LogWaiting(reason);
            }

            await Task.Delay(JoinRetryPeriod, _stop.Token);
        }
    }

    private async Task<string> AddHostNamesAsync(string problem)
    {
        string[] names = await HostNames.DescribeAsync(_names, _joinAddresses);
        return string.Join("; ", [problem, .. names]);
    }

    // Reads the cluster metadata. If this process has a slot, stores the voter's present id and address in the slot.
    // The id changes if the voter's folder was lost, and the address if the process has moved. Returns null on success,
    // and otherwise the reason for the failure.
    private async Task<string?> UpdateSlotAsync()
    {
        try
        {
            bool isSlotCurrent = await _scheduledVoter.RunAsync(static voter => voter.JoinAsync());
            return isSlotCurrent ? null : "the voters are changing";
        }
        catch (Exception exception) when (exception is MetadataUnavailableException or IOException)
        {
            IReadOnlyList<string> addressesRequiringKey = _otherVoters.AddressesRequiringKey;
            if (addressesRequiringKey.Count == 0)
            {
                return await AddHostNamesAsync(exception.Message);
            }

            return $"{string.Join(", ", addressesRequiringKey)} closed the connection. "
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
