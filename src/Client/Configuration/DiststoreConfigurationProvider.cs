using System.Text.Json;
using Microsoft.Extensions.Configuration;

namespace Diststore.Client;

/// <summary>
/// Provides the entries under a key prefix as configuration values, and keeps the values current with a watch. Readers
/// always see a complete state: each change replaces all values at once.
/// </summary>
internal sealed class DiststoreConfigurationProvider : ConfigurationProvider, IDisposable
{
    // The writes of a transaction arrive as separate changes. The application should not see only a part of a
    // transaction. So the provider publishes new values only after a pause of this length between changes.
    private static readonly TimeSpan QuietTime = TimeSpan.FromMilliseconds(50);

    // If changes keep arriving, the provider publishes the values after this time anyway.
    private static readonly TimeSpan MaxPublishDelay = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(5);

    private readonly string _prefix;
    private readonly DiststoreConfigurationOptions _options;
    private readonly DiststoreClient _client;
    private readonly TimeProvider _time;
    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _firstValuesLoaded = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Lock _lock = new();
    private Task? _following;
    private bool _hasValuesFromCluster; // Guarded by _lock.

    public DiststoreConfigurationProvider(string prefix, DiststoreConfigurationOptions options)
    {
        _prefix = prefix;
        _options = options;
        _time = options.Client.TimeProvider;
        DiststoreClientOptions client = options.Client.CreateValidatedCopy();
        client.OnUnusableFiles = Report;
        _client = new DiststoreClient(client);
    }

    /// <summary>The subscription to changes of the client's settings. The provider disposes of it.</summary>
    public IDisposable? Subscription { get; set; }

    /// <summary>Uses the bearer token and the certificate files of these options, if they are valid.</summary>
    public void UseCredentialsOf(DiststoreClientOptions changed)
    {
        if (changed.ValidationErrors().FirstOrDefault() is { } error)
        {
            Report(new ArgumentException(error));
            return;
        }

        _client.UseCredentialsOf(changed);
    }

    /// <summary>Waits for the first values. Later calls do nothing, because the values are always current.</summary>
    public override void Load()
    {
        if (_following is not null)
        {
            return;
        }

        _following = Task.Run(FollowAsync);
        try
        {
            _firstValuesLoaded.Task.WaitAsync(_options.StartTimeout, _time).GetAwaiter().GetResult();
        }
        catch (Exception e) when (_options.Optional)
        {
            Report(e);
            Dictionary<string, string?> values = ReadLastKnown();
            lock (_lock)
            {
                // The cluster's values may have arrived meanwhile. The values from the last-known file must not replace
                // the cluster's values.
                if (!_hasValuesFromCluster)
                {
                    Data = values;
                }
            }
        }
        catch (Exception e)
        {
            Dispose();
            string addresses = string.Join(", ", _options.Client.Addresses);
            throw new InvalidOperationException(
                $"The configuration '{_prefix}' could not be read from {addresses} within {_options.StartTimeout}: "
                    + $"{e.Message} To start without it, set {nameof(_options.Optional)}.",
                e
            );
        }
    }

    public void Dispose()
    {
        Subscription?.Dispose();
        _stop.Cancel();
        _client.Dispose();
    }

    // Cannot use a logger, because the configuration is built before the application's loggers.
    private void Report(Exception error)
    {
        if (_options.OnError is { } onError)
        {
            onError(error);
        }
        else
        {
            Console.Error.WriteLine($"warn: Diststore: configuration '{_prefix}': {error.Message}");
        }
    }

    private Dictionary<string, string?> ReadLastKnown()
    {
        try
        {
            return _options.LastKnownFile is { } path ? LastKnownValues.Read(path) : [];
        }
        catch (Exception e) when (e is JsonException or ArgumentException or IOException or UnauthorizedAccessException)
        {
            // The file is unreadable or damaged, or has two keys that differ only in upper and lower case.
            Report(e);
            return [];
        }
    }

    private async Task FollowAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                await FollowUntilFailureAsync().ConfigureAwait(false);
            }
            catch (Exception) when (_stop.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                // An unavailable cluster may come back, so Load keeps waiting. Any other failure ends the wait in Load.
                if (e is not DiststoreUnavailableException)
                {
                    _firstValuesLoaded.TrySetException(e);
                }

                Report(e);
                await Task.Delay(RetryDelay, _time, _stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    /// <summary>
    /// Follows the changes until the watch fails, and publishes the values after each burst of changes.
    /// </summary>
    private async Task FollowUntilFailureAsync()
    {
        // If two keys differ only in upper and lower case, ConfigurationValues.Of uses the later entry. The entries are
        // sorted, so that the result does not depend on the order in which the changes arrived.
        var entries = new SortedDictionary<string, DiststoreEntry>(StringComparer.Ordinal);
        bool hasAllEntries = false;
        long? unpublishedSince = null; // the timestamp of the oldest change that is not published
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
        IAsyncEnumerator<Change> changes = _client
            .FollowAsync(new WatchOptions { Prefix = _prefix }, stop.Token)
            .GetAsyncEnumerator();
        await using var _ = changes.ConfigureAwait(false);
        while (true)
        {
            Task<bool> next = changes.MoveNextAsync().AsTask();
            if (hasAllEntries && unpublishedSince is { } since)
            {
                await ((Task)next).WaitAsync(QuietTime, _time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                bool isQuiet = !next.IsCompleted;
                if (isQuiet || _time.GetElapsedTime(since) >= MaxPublishDelay)
                {
                    try
                    {
                        Publish(entries.Values);
                    }
                    catch
                    {
                        // The enumerator cannot be disposed while its MoveNextAsync is pending.
                        await stop.CancelAsync().ConfigureAwait(false);
                        await ((Task)next).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                        throw;
                    }

                    unpublishedSince = null;
                }
            }

            if (!await next.ConfigureAwait(false))
            {
                return;
            }

            Change change = changes.Current;
            unpublishedSince ??= _time.GetTimestamp();
            switch (change.Kind)
            {
                case ChangeKind.Reset:
                    entries.Clear();
                    hasAllEntries = false;
                    break;
                case ChangeKind.Put:
                    entries[change.Key] = change.Entry!;
                    break;
                case ChangeKind.Delete:
                    entries.Remove(change.Key);
                    break;
                case ChangeKind.Ready:
                    hasAllEntries = true;
                    break;
            }
        }
    }

    /// <summary>
    /// Replaces the configuration's values, saves them to the last-known file, and notifies the application.
    /// </summary>
    private void Publish(IEnumerable<DiststoreEntry> entries)
    {
        Dictionary<string, string?> values;
        try
        {
            values = ConfigurationValues.Of(entries, _prefix);
        }
        catch (FormatException e)
        {
            // An entry has invalid JSON. The configuration keeps all its previous values until the entry is corrected.
            _firstValuesLoaded.TrySetException(e);
            Report(e);
            return;
        }

        lock (_lock)
        {
            // A change can leave all values as they are, for example a change that only sets an expiry.
            bool isUnchanged = _hasValuesFromCluster && Data.Count == values.Count && !values.Except(Data).Any();
            if (isUnchanged)
            {
                return;
            }

            Data = values;
            _hasValuesFromCluster = true;
        }

        _firstValuesLoaded.TrySetResult();
        try
        {
            if (_options.LastKnownFile is { } path)
            {
                LastKnownValues.Write(path, values);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Report(e);
        }

        try
        {
            OnReload();
        }
        catch (Exception e)
        {
            // A callback of the application failed, for example because an option has an invalid value.
            Report(e);
        }
    }
}
