using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Running;

/// <summary>Runs a command with the state of some keys: at the start, and after each burst of changes.</summary>
/// <param name="terminal">Gets the reports.</param>
/// <param name="command">The command.</param>
/// <param name="watch">Selects the keys.</param>
/// <param name="maxStale">If the cluster has no primary at the start, the first state may be this old.</param>
internal sealed class StateRunner(Terminal terminal, string[] command, WatchOptions watch, TimeSpan? maxStale)
{
    // A copy is only the second choice, because its pages may show a part of a transaction.
    private static readonly TimeSpan PrimaryWait = TimeSpan.FromSeconds(2);

    // A node drops its copy when a key changes, and a start in a later outage needs one. So each change is followed by a
    // read, and by another one after the staleness bound. The later reads are for a node that has restarted.
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan CopyInterval = TimeSpan.FromSeconds(10);

    private readonly RepeatedCommand _command = new(terminal, command);
    private readonly KeySelection _selection = KeySelection.Of(watch.Prefix ?? "");
    private readonly Lock _lock = new();
    private volatile TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _hasState; // Guarded by _lock.

    /// <summary>Runs until it is canceled. After the first state, it waits through an outage of any length.</summary>
    public async Task RunAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        List<Task> loops = [_command.RunAsync(stop.Token), FollowAsync(client, stop.Token)];
        if (maxStale is not null)
        {
            loops.Add(ReadCopiesAsync(client, stop.Token));
        }

        Task first = await Task.WhenAny(loops);
        await stop.CancelAsync();
        await Task.WhenAll(loops).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await first;
    }

    private static void WriteValue(Utf8JsonWriter json, DiststoreEntry entry)
    {
        if (CollectionInfo.Of(entry.Info) is not null)
        {
            json.WriteNullValue();
        }
        else if (Utf8.IsValid(entry.Value.Span))
        {
            json.WriteStringValue(entry.Value.Span);
        }
        else
        {
            json.WriteStartObject();
            json.WriteBase64String("base64", entry.Value.Span);
            json.WriteEndObject();
        }
    }

    private async Task FollowAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        while (true)
        {
            try
            {
                await KeyStates.FollowAsync(client, watch, TimeProvider.System, PublishAsync, cancellationToken);
            }
            catch (DiststoreUnavailableException e) when (Volatile.Read(ref _hasState) || maxStale is not null)
            {
                terminal.Report(Failures.MessageOf(e));
            }
        }
    }

    private async Task ReadCopiesAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        for (TimeSpan pause = PrimaryWait; ; )
        {
            await _changed
                .Task.WaitAsync(pause, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            pause = _changed.Task.IsCompleted ? SettleTime : CopyInterval;
            _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
            try
            {
                Offer(await ReadCopyAsync(client, cancellationToken), isCopy: true);
            }
            catch (DiststoreUnavailableException e)
            {
                if (!Volatile.Read(ref _hasState))
                {
                    terminal.Report($"there is no copy, so the command waits for the cluster: {Failures.MessageOf(e)}");
                }
            }
        }
    }

    private async Task<IEnumerable<DiststoreEntry>> ReadCopyAsync(
        DiststoreClient client,
        CancellationToken cancellationToken
    )
    {
        if (watch.Key is { } key)
        {
            return await client.GetAsync(key, new ReadOptions { MaxStale = maxStale }, cancellationToken) is { } entry
                ? [entry]
                : [];
        }

        List<DiststoreEntry> entries = await client
            .ListEntriesAsync(_selection.Prefix, new ListOptions { MaxStale = maxStale }, cancellationToken)
            .ToListAsync(cancellationToken);
        return entries.OrderBy(static entry => entry.Key, StringComparer.Ordinal);
    }

    private Task PublishAsync(IEnumerable<DiststoreEntry> entries)
    {
        Offer(entries, isCopy: false);
        _changed.TrySetResult();
        return Task.CompletedTask;
    }

    private void Offer(IEnumerable<DiststoreEntry> entries, bool isCopy)
    {
        lock (_lock)
        {
            if (!isCopy || !_hasState)
            {
                _hasState = true;
                _command.Offer(Encoding.UTF8.GetBytes(StateOf(entries) + '\n'));
            }
        }
    }

    private string StateOf(IEnumerable<DiststoreEntry> entries) =>
        EntryJson.Line(json =>
        {
            foreach (DiststoreEntry entry in entries.Where(entry => _selection.Includes(entry.Key)))
            {
                json.WritePropertyName(entry.Key);
                WriteValue(json, entry);
            }
        });
}
