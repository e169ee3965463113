using System.Globalization;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;
using Diststore.Silo.Settings;
using Diststore.Storage;
using Diststore.Storage.Files;
using Microsoft.Extensions.Logging;

namespace Diststore.Silo.Hosting;

/// <summary>
/// The store of a node over restarts of its host. A store that failed is reopened. A damaged one is kept, see
/// <see cref="IQuarantine"/>, and an empty one takes its place. Not thread-safe.
/// </summary>
internal sealed partial class NodeStore : IAsyncDisposable
{
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(15);

    private readonly HostedNodeSettings _settings;
    private readonly TimeProvider _time;
    private readonly ILogger<RocksStore> _storeLogger;
    private readonly ILogger<NodeStore> _logger;
    private readonly EventRecorder _events;
    private bool _isClosed; // closed and not reopened yet

    private NodeStore(HostedNodeSettings settings, TimeProvider time, ILoggerFactory loggers, EventRecorder events)
    {
        (_settings, _time) = (settings, time);
        _events = events;
        (_storeLogger, _logger) = (loggers.CreateLogger<RocksStore>(), loggers.CreateLogger<NodeStore>());
        try
        {
            Current = Open();
        }
        catch (StoreOpenException exception) when (exception.Problem == StoreOpenProblem.DiskFull)
        {
            DiskFullReason = exception.Message;
        }
    }

    /// <summary>The store for the next start of the host; <see langword="null"/> if it was never opened.</summary>
    public RocksStore? Current { get; private set; }

    /// <summary>The reason why the first attempt did not open the store, if the disk was full.</summary>
    public string? DiskFullReason { get; }

    /// <summary>Opens the store. If the disk is full, <see cref="ReopenAsync"/> can open it later.</summary>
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

    /// <summary>Reopens the store if it has failed or has to be kept. Call it before the host starts again.</summary>
    /// <param name="failure">Why the last incarnation of the node ended.</param>
    /// <exception cref="StoreOpenException">The store cannot be opened now. Try again later.</exception>
    public async Task ReopenAsync(Exception? failure)
    {
        if (
            Current is { } store
            && (
                failure is StoreFailedException || _isClosed || store.Failure is not null || store.IsMarkedForQuarantine
            )
        )
        {
            _isClosed = true;
            await store.DisposeAsync().AsTask().WaitAsync(CloseTimeout, _time);
            Current = Open();
            _isClosed = false;
        }

        Current ??= Open();
    }

    public ValueTask DisposeAsync() => Current?.DisposeAsync() ?? ValueTask.CompletedTask;

    private RocksStore Open()
    {
        RocksStoreOptions options = OptionsOf(_settings, _time, _storeLogger) with { Events = _events };
        using var kept = new Quarantine(options);
        try
        {
            return Open(options, kept);
        }
        catch (StoreOpenException exception)
            when (exception.Problem == StoreOpenProblem.DiskFull && kept.All is { Count: > 0 } stores)
        {
            string megabytes = (stores.Sum(static store => store.Bytes) >> 20).ToString(
                "N0",
                CultureInfo.InvariantCulture
            );
            throw new StoreOpenException(
                exception.Problem,
                $"{exception.Message}; the stores that {_settings.Name} has kept in {kept.Path} occupy {megabytes} MiB",
                exception
            );
        }
    }

    private RocksStore Open(RocksStoreOptions options, Quarantine kept)
    {
        RocksStore? store = null;
        try
        {
            store = OpenOrKeep(options, kept);
            CopyLocalEntries(kept, store);
            return store;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // Otherwise the directory stays locked, and the next attempt fails, too.
            store?.DisposeAsync().AsTask().GetAwaiter().GetResult();
            throw StoreOpenException.Of($"{_settings.Name} cannot keep a store in {kept.Path}", exception);
        }
    }

    private void CopyLocalEntries(Quarantine kept, RocksStore store)
    {
        try
        {
            if (kept.CopyLocalEntries(store) is > 0 and var entries)
            {
                LogCopied(_logger, _settings.Name, entries);
            }
        }
        catch (StoreFailedException)
        {
            // The node ends because of it. When it opens the store again, this is repeated.
        }
    }

    private RocksStore OpenOrKeep(RocksStoreOptions options, Quarantine kept)
    {
        try
        {
            return RocksStore.Open(options);
        }
        catch (StoreOpenException exception) when (exception.IsDamaged)
        {
            kept.KeepDamaged(exception.Message);
            RocksStore empty = RocksStore.Open(options);
            string folder = kept.PathOf(kept.All[^1]);
            LogQuarantined(_logger, _settings.Name, folder, exception.Message);
            _events.StoreDamaged(exception.Message, folder);
            return empty;
        }
    }

    [LoggerMessage(
        EventId = 3010,
        Level = LogLevel.Error,
        Message = "{Node} keeps its damaged store in {Folder} and goes on with an empty one: {Reason}"
    )]
    private static partial void LogQuarantined(ILogger logger, string node, string folder, string reason);

    [LoggerMessage(
        EventId = 3011,
        Level = LogLevel.Information,
        Message = "{Node} has taken {Entries} local-only entries from a store that it keeps"
    )]
    private static partial void LogCopied(ILogger logger, string node, int entries);
}
