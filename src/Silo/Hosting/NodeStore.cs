using System.Globalization;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;
using Diststore.Silo.Settings;
using Diststore.Storage;
using Diststore.Storage.Files;
using Diststore.Storage.Repair;

namespace Diststore.Silo.Hosting;

/// <summary>
/// Holds the store of a node across restarts of its host. A store that failed is reopened. A damaged one is
/// quarantined (<see cref="IQuarantine"/>), and an empty one replaces it. Not thread-safe.
/// </summary>
internal sealed partial class NodeStore : IAsyncDisposable
{
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(15);

    private readonly string _node;
    private readonly RocksStoreOptions _options;
    private readonly ILogger<NodeStore> _logger;
    private readonly EventRecorder _events;
    private bool _isClosed; // the store in Current is closed or closing, and has not been replaced yet

    /// <summary>Opens the store. If the disk is full, <see cref="ReopenIfNeededAsync"/> can open it later.</summary>
    /// <exception cref="StoreOpenException">The store cannot be opened. Nothing was overwritten.</exception>
    public NodeStore(SiloSettings settings, ILoggerFactory loggers, EventRecorder events)
    {
        _node = settings.Node.Name;
        _options = settings.ToStoreOptions() with { Logger = loggers.CreateLogger<RocksStore>(), Events = events };
        _events = events;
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
    /// The error message if the constructor could not open the store because the disk was full; otherwise null.
    /// </summary>
    public string? DiskFullReason { get; }

    /// <summary>
    /// Reopens the store if it has failed or has to be quarantined. Call it before the host starts again.
    /// </summary>
    /// <param name="failure">The reason why the last incarnation of the node stopped.</param>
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
            await store.DisposeAsync().AsTask().WaitAsync(CloseTimeout);
            Current = OpenStore();
            _isClosed = false;
        }
    }

    public ValueTask DisposeAsync() => Current?.DisposeAsync() ?? ValueTask.CompletedTask;

    private RocksStore OpenStore()
    {
        using var quarantine = new Quarantine(_options);
        try
        {
            return OpenAndCopyLocalOnlyEntries(quarantine);
        }
        catch (StoreOpenException exception)
            when (exception.Problem == StoreOpenProblem.DiskFull && quarantine.All is { Count: > 0 } stores)
        {
            long mebibytes = stores.Sum(static store => store.Bytes) / (1024 * 1024);
            string size = mebibytes.ToString("N0", CultureInfo.InvariantCulture);
            string hint = $"the stores that {_node} has quarantined in {quarantine.Path} occupy {size} MiB";
            throw new StoreOpenException(exception.Problem, $"{exception.Message}; {hint}", exception);
        }
    }

    // Opens the store, and copies the local-only entries of quarantined stores into it.
    private RocksStore OpenAndCopyLocalOnlyEntries(Quarantine quarantine)
    {
        RocksStore? store = null;
        try
        {
            store = OpenOrQuarantine(quarantine);
            CopyLocalOnlyEntries(quarantine, store);
            return store;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // Close the store. Otherwise the directory would stay locked, and the next attempt would fail too.
            store?.DisposeAsync().AsTask().GetAwaiter().GetResult();
            throw StoreOpenException.Of($"{_node} cannot quarantine a store in {quarantine.Path}", exception);
        }
    }

    private void CopyLocalOnlyEntries(Quarantine quarantine, RocksStore store)
    {
        try
        {
            int entries = quarantine.CopyLocalEntries(store);
            if (entries > 0)
            {
                LogCopied(_node, entries);
            }
        }
        catch (StoreFailedException)
        {
            // The new store has failed, so NodeSupervisor will restart the node. The entries are copied when the store
            // is reopened.
        }
    }

    private RocksStore OpenOrQuarantine(Quarantine quarantine)
    {
        try
        {
            return RocksStore.Open(_options);
        }
        catch (StoreOpenException exception) when (exception.IsDamaged)
        {
            quarantine.MarkDamagedForQuarantine(exception.Message);

            // RocksStore.Open now moves the marked store into the quarantine, and creates an empty store. The moved
            // store is then the last item of quarantine.All.
            RocksStore emptyStore = RocksStore.Open(_options);
            string folder = quarantine.PathOf(quarantine.All[^1]);
            LogQuarantined(_node, folder, exception.Message);
            _events.StoreDamaged(exception.Message, folder);
            return emptyStore;
        }
    }

    [LoggerMessage(
        3010,
        LogLevel.Error,
        "{Node} quarantines its damaged store in {Folder} and goes on with an empty one: {Reason}"
    )]
    private partial void LogQuarantined(string node, string folder, string reason);

    [LoggerMessage(
        3011,
        LogLevel.Information,
        "{Node} has taken {Entries} local-only entries from a quarantined store"
    )]
    private partial void LogCopied(string node, int entries);
}
