using System.Text.Json;
using Microsoft.Extensions.Configuration;

namespace Diststore.Client;

/// <summary>
/// Provides the entries under a key prefix as configuration values, and keeps the values current with a watch. Readers
/// always see a complete state: each change replaces all values at once.
/// </summary>
internal sealed class DiststoreConfigurationProvider : ConfigurationProvider, IDisposable
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(5);

    private readonly string _prefix;
    private readonly DiststoreConfigurationOptions _options;
    private readonly DiststoreClient _client;
    private readonly TimeProvider _time;
    private readonly ConfigurationValues _converter;
    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _firstValuesLoaded = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Lock _lock = new();
    private Task? _following;
    private bool _hasValuesFromCluster; // Guarded by _lock.

    public DiststoreConfigurationProvider(string prefix, DiststoreConfigurationOptions options)
    {
        _prefix = prefix;
        _options = options;
        _converter = new ConfigurationValues(prefix, Report);
        _time = options.Client.TimeProvider;
        DiststoreClientOptions client = options.Client.CreateValidatedCopy();
        client.OnUnusableFiles = Report;
        _client = new DiststoreClient(client);
    }

    /// <summary>The subscription to changes of the client's settings. The provider disposes of it.</summary>
    public IDisposable? Subscription { get; set; }

    /// <inheritdoc cref="ConfigurationValues.Errors"/>
    public FormatException[] Errors => _converter.Errors;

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
                var watch = new WatchOptions { Prefix = _prefix };
                await KeyStates.FollowAsync(_client, watch, _time, PublishAsync, _stop.Token).ConfigureAwait(false);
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

    private Task PublishAsync(IEnumerable<DiststoreEntry> entries)
    {
        bool isFirst = !_firstValuesLoaded.Task.IsCompleted;
        Dictionary<string, string?> values = _converter.Convert(entries, Data);
        if (isFirst && _converter.Errors is [var error, ..])
        {
            _firstValuesLoaded.TrySetException(error); // there is no good value to keep
        }
        else
        {
            Publish(values);
        }

        return Task.CompletedTask;
    }

    /// <summary>
    /// Replaces the configuration's values, saves them to the last-known file, and notifies the application.
    /// </summary>
    private void Publish(Dictionary<string, string?> values)
    {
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
