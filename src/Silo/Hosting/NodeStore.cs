using System.Globalization;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;
using Diststore.Silo.Settings;
using Diststore.Storage;
using Diststore.Storage.Files;

namespace Diststore.Silo.Hosting;

/// <summary>
/// Holds the store of a node across restarts of its host. A store that failed is reopened. A damaged one is
/// quarantined (<see cref="IQuarantine"/>), and an empty one replaces it. Not thread-safe.
/// </summary>
internal sealed partial class NodeStore : IAsyncDisposable
{
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(15);

    private readonly HostedNodeSettings _settings;
    private readonly TimeProvider _time;
    private readonly ILogger<RocksStore> _storeLogger;
    private readonly ILogger<NodeStore> _logger;
    private readonly EventRecorder _events;
    private bool _isClosed; // the store in Current is closed or closing, and has not been replaced yet

    private NodeStore(HostedNodeSettings settings, TimeProvider time, ILoggerFactory loggers, EventRecorder events)
    {
        _settings = settings;
        _time = time;
        _events = events;
        _storeLogger = loggers.CreateLogger<RocksStore>();
        _logger = loggers.CreateLogger<NodeStore>();
        try
        {
            Current = OpenStore();
        }
        catch (StoreOpenException exception) when (exception.Problem == StoreOpenProblem.DiskFull)
        {
            DiskFullReason = exception.Message;
        }
    }

    /// <summary>The store for the next start of the host; <see langword="null"/> if it was never opened.</summary>
    public RocksStore? Current { get; private set; }

    /// <summary>
    /// The error message if <see cref="Open"/> could not open the store because the disk was full; otherwise null.
    /// </summary>
    public string? DiskFullReason { get; }

    /// <summary>Opens the store. If the disk is full, <see cref="ReopenIfNeededAsync"/> can open it later.</summary>
    /// <exception cref="StoreOpenException">The store cannot be opened. Nothing was overwritten.</exception>
    public static NodeStore Open(
        HostedNodeSettings settings,
        TimeProvider time,
        ILoggerFactory loggers,
        EventRecorder events
    ) => new(settings, time, loggers, events);

    public static RocksStoreOptions OptionsOf(
        HostedNodeSettings settings,
        TimeProvider time,
        ILogger<RocksStore>? logger
    )
    {
        var options = new RocksStoreOptions
        {
            Path = settings.DataPath,
            ClusterId = settings.ClusterId,
            TimeProvider = time,
            NodeName = settings.Name,
            CacheBytes = settings.DataCacheBytes,
        };
        return logger is null ? options : options with { Logger = logger };
    }

    /// <summary>
    /// Reopens the store if it has failed or has to be quarantined. Call it before the host starts again.
    /// </summary>
    /// <param name="failure">The reason why the last incarnation of the node ended.</param>
    /// <exception cref="StoreOpenException">The store cannot be opened now. Try again later.</exception>
    public async Task ReopenIfNeededAsync(Exception? failure)
    {
        if (Current is not { } store)
        {
            Current = OpenStore();
            return;
        }

        bool hasFailed = failure is StoreFailedException || store.Failure is not null;
        if (_isClosed || hasFailed || store.IsMarkedForQuarantine)
        {
            _isClosed = true;
            await store.DisposeAsync().AsTask().WaitAsync(CloseTimeout, _time);
            Current = OpenStore();
            _isClosed = false;
        }
    }

    public ValueTask DisposeAsync() => Current?.DisposeAsync() ?? ValueTask.CompletedTask;

    private RocksStore OpenStore()
    {
        RocksStoreOptions options = OptionsOf(_settings, _time, _storeLogger) with { Events = _events };
        using var quarantine = new Quarantine(options);
        try
        {
            return OpenAndCopyLocalOnlyEntries(options, quarantine);
        }
        catch (StoreOpenException exception)
            when (exception.Problem == StoreOpenProblem.DiskFull && quarantine.All is { Count: > 0 } stores)
        {
            long mebibytes = stores.Sum(static store => store.Bytes) / (1024 * 1024);
            string size = mebibytes.ToString("N0", CultureInfo.InvariantCulture);
            string hint = $"the stores that {_settings.Name} has quarantined in {quarantine.Path} occupy {size} MiB";
            throw new StoreOpenException(exception.Problem, $"{exception.Message}; {hint}", exception);
        }
    }

    // Opens the store, and copies the local-only entries of quarantined stores into it.
    private RocksStore OpenAndCopyLocalOnlyEntries(RocksStoreOptions options, Quarantine quarantine)
    {
        RocksStore? store = null;
        try
        {
            store = OpenOrQuarantine(options, quarantine);
            CopyLocalOnlyEntries(quarantine, store);
            return store;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // Close the store. Otherwise the directory would stay locked, and the next attempt would fail too.
            store?.DisposeAsync().AsTask().GetAwaiter().GetResult();
            throw StoreOpenException.Of($"{_settings.Name} cannot quarantine a store in {quarantine.Path}", exception);
        }
    }

    private void CopyLocalOnlyEntries(Quarantine quarantine, RocksStore store)
    {
        try
        {
            int entries = quarantine.CopyLocalEntries(store);
            if (entries > 0)
            {
                LogCopied(_logger, _settings.Name, entries);
            }
        }
        catch (StoreFailedException)
        {
            // The new store has failed, so NodeSupervisor will restart the node. The entries are copied when the store
            // is reopened.
        }
    }

    private RocksStore OpenOrQuarantine(RocksStoreOptions options, Quarantine quarantine)
    {
        try
        {
            return RocksStore.Open(options);
        }
        catch (StoreOpenException exception) when (exception.IsDamaged)
        {
            quarantine.MarkDamagedForQuarantine(exception.Message);

            // RocksStore.Open now moves the marked store into the quarantine, and creates an empty store. The moved
            // store is then the last item of quarantine.All.
            RocksStore emptyStore = RocksStore.Open(options);
            string folder = quarantine.PathOf(quarantine.All[^1]);
            LogQuarantined(_logger, _settings.Name, folder, exception.Message);
            _events.StoreDamaged(exception.Message, folder);
            return emptyStore;
        }
    }

    [LoggerMessage(
        EventId = 3010,
        Level = LogLevel.Error,
        Message = "{Node} quarantines its damaged store in {Folder} and goes on with an empty one: {Reason}"
    )]
    private static partial void LogQuarantined(ILogger logger, string node, string folder, string reason);

    [LoggerMessage(
        EventId = 3011,
        Level = LogLevel.Information,
        Message = "{Node} has taken {Entries} local-only entries from a quarantined store"
    )]
    private static partial void LogCopied(ILogger logger, string node, int entries);
}
