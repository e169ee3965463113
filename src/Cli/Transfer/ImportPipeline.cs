using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Transfer;

/// <summary>An entry and its line number. The first line has number 1.</summary>
internal sealed record ImportLine(long Number, FileEntry Entry)
{
    // The approximate size of an entry without its key and value.
    private const int OverheadBytes = 256;

    public long Bytes => Entry.Value.Length + Entry.Key.Length + OverheadBytes;
}

/// <summary>
/// Stores entries in concurrent transactions. The pipeline collects lines in a <em>batch</em>, and sends each batch as
/// one transaction. An entry is <em>pending</em> from when it is added until its batch is known to be stored. Not
/// thread-safe.
/// </summary>
internal sealed class ImportPipeline(DiststoreClient client, int maxConcurrentBatches) : IAsyncDisposable
{
    /// <summary>
    /// The maximum size of a batch with several entries. The primary has the same limit for the writes that it
    /// replicates together.
    /// </summary>
    public const int MaxBatchBytes = 1024 * 1024;

    /// <summary>
    /// The maximum total size of the pending entries. Only a single large entry can exceed this limit.
    /// </summary>
    public const long MaxPendingBytes = 32 * 1024 * 1024;

    /// <summary>
    /// A single entry above this size is stored with a put, and not with a transaction. A transaction sends values in
    /// Base64, which is a third longer, and must fit into a request of 8 MiB.
    /// </summary>
    public const int PutThresholdBytes = 5 * 1024 * 1024;

    private readonly CancellationTokenSource _stop = new();
    private readonly Queue<(Batch Batch, Task Stored)> _sentBatches = new(); // the oldest first

    // The keys of pending entries. If a line repeats such a key, AddAsync first waits until the pending entries are
    // stored, so that the later line wins.
    private readonly HashSet<string> _pendingKeys = [];
    private Batch _nextBatch = new();
    private long _pendingBytes;

    // The size at which a batch is full. It is reduced if the cluster refuses a batch as too large. Accessed with
    // Interlocked, because concurrent calls of StoreAsync set the field.
    private long _learnedBatchLimitBytes = MaxBatchBytes;

    public long StoredCount { get; private set; }

    /// <summary>Adds an entry. Waits while too many are pending.</summary>
    /// <param name="line">The entry.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <exception cref="CommandFailedException">The server rejected this or an earlier line.</exception>
    /// <exception cref="DiststoreException">An earlier entry could not be stored.</exception>
    public async Task AddAsync(ImportLine line, CancellationToken cancellationToken)
    {
        bool isNextBatchFull =
            _nextBatch.Lines.Count == DiststoreTransaction.MaxOperations
            || _nextBatch.Bytes + line.Bytes > Interlocked.Read(ref _learnedBatchLimitBytes);
        if (isNextBatchFull && _nextBatch.Lines.Count > 0)
        {
            await SendNextBatchAsync(cancellationToken);
        }

        if (_pendingKeys.Contains(line.Entry.Key))
        {
            await FlushAsync(cancellationToken);
        }

        _pendingKeys.Add(line.Entry.Key);

        while (_sentBatches.Count > 0 && _pendingBytes + line.Bytes > MaxPendingBytes)
        {
            await CompleteOldestBatchAsync(cancellationToken);
        }

        _nextBatch.Lines.Add(line);
        _nextBatch.Bytes += line.Bytes;
        _pendingBytes += line.Bytes;
    }

    /// <summary>Waits until all added entries are stored.</summary>
    /// <inheritdoc cref="AddAsync" path="/exception"/>
    public async Task FlushAsync(CancellationToken cancellationToken)
    {
        if (_nextBatch.Lines.Count > 0)
        {
            await SendNextBatchAsync(cancellationToken);
        }

        while (_sentBatches.Count > 0)
        {
            await CompleteOldestBatchAsync(cancellationToken);
        }
    }

    /// <summary>Cancels all pending transactions.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        foreach ((_, Task stored) in _sentBatches)
        {
            // Batches remain only if the import has failed or was cancelled. The caller has that exception already.
            await stored.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        _stop.Dispose();
    }

    private async Task SendNextBatchAsync(CancellationToken cancellationToken)
    {
        while (_sentBatches.Count >= maxConcurrentBatches)
        {
            await CompleteOldestBatchAsync(cancellationToken);
        }

        Batch batch = _nextBatch;
        _nextBatch = new Batch();

        // Task.Run moves the Base64 encoding of the values off the thread that reads the file.
        _sentBatches.Enqueue((batch, Task.Run(() => StoreAsync(batch.Lines), CancellationToken.None)));
    }

    // Waits until the oldest sent batch is stored, and counts its entries as stored and no longer pending.
    private async Task CompleteOldestBatchAsync(CancellationToken cancellationToken)
    {
        (Batch batch, Task stored) = _sentBatches.Peek();
        await stored.WaitAsync(cancellationToken);
        _sentBatches.Dequeue();
        StoredCount += batch.Lines.Count;
        _pendingBytes -= batch.Bytes;
        foreach (ImportLine line in batch.Lines)
        {
            _pendingKeys.Remove(line.Entry.Key);
        }
    }

    private async Task StoreAsync(List<ImportLine> lines)
    {
        try
        {
            if (lines.Count == 1 && lines[0].Bytes > PutThresholdBytes)
            {
                await PutAsync(lines[0].Entry);
            }
            else
            {
                await TransactAsync(lines);
            }
        }
        catch (DiststoreRequestException e) when (e.Problem is DiststoreProblem.TooLarge or DiststoreProblem.BadRequest)
        {
            if (lines.Count == 1)
            {
                string message = $"the server rejected line {lines[0].Number}: {e.Detail ?? Failures.MessageOf(e)}";
                throw new CommandFailedException(ExitCode.Refused, message, e);
            }

            if (e.Problem == DiststoreProblem.TooLarge)
            {
                Interlocked.Exchange(ref _learnedBatchLimitBytes, lines.Sum(static line => line.Bytes) / 2);
            }

            // The batch is too large, or one of its entries is invalid. Split the batch in halves recursively, until
            // the parts are small enough or the invalid line stands alone.
            await StoreAsync(lines[..(lines.Count / 2)]);
            await StoreAsync(lines[(lines.Count / 2)..]);
        }
    }

    private async Task TransactAsync(List<ImportLine> lines)
    {
        var transaction = new DiststoreTransaction();
        foreach (FileEntry entry in lines.Select(static line => line.Entry))
        {
            transaction.Put(entry.Key, entry.Value, entry.ContentType, entry.Expiry);
        }

        await client.TransactAsync(transaction, options: null, _stop.Token);
    }

    private async Task PutAsync(FileEntry entry)
    {
        var options = new PutOptions { ContentType = entry.ContentType, Expiry = entry.Expiry };
        await client.PutAsync(entry.Key, entry.Value, options, _stop.Token);
    }

    private sealed class Batch
    {
        public List<ImportLine> Lines { get; } = new(DiststoreTransaction.MaxOperations);

        public long Bytes { get; set; }
    }
}
