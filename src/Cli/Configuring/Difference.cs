using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;

namespace Diststore.Cli.Configuring;

/// <summary>The writes that give some keys their wanted states, for <c>apply</c> and <c>rollback</c>.</summary>
internal sealed class Difference
{
    // The default of Limits:MaxValueBytes, which holds for all values of a transaction together.
    private const int MaxTransactionBytes = 4 << 20;

    // A changed value is shown from this many bytes before its first difference.
    private const int ContextBytes = 20;

    private readonly List<List<KeyChange>> _transactions = [];

    /// <param name="current">The entries that exist.</param>
    /// <param name="wanted">The wanted state of each key that may change; null to delete it.</param>
    public Difference(Dictionary<string, DiststoreEntry> current, Dictionary<string, FileEntry?> wanted)
    {
        long bytes = 0;
        IEnumerable<KeyChange> changes = wanted
            .Select(pair => new KeyChange(pair.Key, current.GetValueOrDefault(pair.Key), pair.Value))
            .Where(static change => change.Differs)
            .OrderBy(static change => change.Key, StringComparer.Ordinal);
        foreach (KeyChange change in changes)
        {
            long size = change.Key.Length + (change.Wanted?.Value.Length ?? 0);
            bytes += size;
            if (
                _transactions is [] or [.., { Count: DiststoreTransaction.MaxOperations }]
                || bytes > MaxTransactionBytes
            )
            {
                _transactions.Add([]);
                bytes = size;
            }

            _transactions[^1].Add(change);
        }
    }

    /// <summary>The number of keys that differ.</summary>
    public int Count => _transactions.Sum(static changes => changes.Count);

    /// <summary>True if the writes do not fit into one transaction.</summary>
    public bool IsSplit => _transactions.Count > 1;

    /// <summary>Reads the entries with a prefix from the primary.</summary>
    public static ValueTask<Dictionary<string, DiststoreEntry>> ReadAsync(
        DiststoreClient client,
        string prefix,
        CancellationToken cancellationToken
    ) =>
        client
            .ListEntriesAsync(prefix, new ListOptions { Consistency = Consistency.Strong }, cancellationToken)
            .Where(entry => KeySelection.Of(prefix).Includes(entry.Key))
            .ToDictionaryAsync(static entry => entry.Key, cancellationToken: cancellationToken);

    /// <summary>Prints a line for each key that differs.</summary>
    public async Task PrintAsync(Terminal terminal, OutputKind output)
    {
        foreach (KeyChange change in _transactions.SelectMany(static changes => changes))
        {
            await terminal.Text.WriteLineAsync(output == OutputKind.Json ? change.ToJson() : change.ToLine());
        }

        await terminal.Text.FlushAsync();
        if (Count == 0)
        {
            terminal.Report("nothing differs");
        }
    }

    /// <summary>Writes the difference, if each of its keys still has the version that was read.</summary>
    /// <exception cref="CommandFailedException">A key has changed, or only some transactions were done.</exception>
    public async Task WriteAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        int written = 0;
        try
        {
            foreach (List<KeyChange> changes in _transactions)
            {
                var transaction = new DiststoreTransaction();
                changes.ForEach(change => change.AddTo(transaction));
                TransactionResult result = await client.TransactAsync(transaction, options: null, cancellationToken);
                if (result.FailedConditions is [int first, ..])
                {
                    string key = EscapedText.Of(changes[first].Key);
                    throw new CommandFailedException(
                        ExitCode.Negative,
                        $"{key} has changed meanwhile, so its transaction was not done"
                    );
                }

                written += changes.Count;
            }
        }
        catch (Exception e) when (written > 0 && Failures.Of(e) is { } failure)
        {
            throw Failures.Incomplete(failure, $"the first {written} keys were written; repeat the command", e);
        }
    }

    private sealed record KeyChange(string Key, DiststoreEntry? Current, FileEntry? Wanted)
    {
        public bool Differs =>
            (Current is null) != (Wanted is null)
            || Current?.ContentType != Wanted?.ContentType
            || Current?.Info.ExpiresAt?.ToUnixTimeMilliseconds() != Wanted?.ExpiresAt?.ToUnixTimeMilliseconds()
            || !Old.SequenceEqual(Wanted?.Value);

        // A collection has no value to show.
        private ReadOnlySpan<byte> Old =>
            Current is null || CollectionInfo.Of(Current.Info) is not null ? [] : Current.Value.Span;

        public void AddTo(DiststoreTransaction transaction)
        {
            if (Current?.Version is { } version)
            {
                transaction.IfVersion(Key, version);
            }
            else
            {
                transaction.IfAbsent(Key);
            }

            if (Wanted is null)
            {
                transaction.Delete(Key);
            }
            else
            {
                transaction.Put(Key, Wanted.Value, Wanted.ContentType, Wanted.Expiry);
            }
        }

        public string ToLine()
        {
            string key = EscapedText.Of(Key);
            if (Current is null || Wanted is null)
            {
                return Current is null ? $"+ {key}  {Show(Wanted!.Value, 0)}" : $"- {key}  {Show(Old, 0)}";
            }

            int same = Old.CommonPrefixLength(Wanted.Value);
            string line = $"~ {key}  {Show(Old, same)} -> {Show(Wanted.Value, same)}";
            return Current.ContentType == Wanted.ContentType
                ? line
                : $"{line}  ({Current.ContentType} -> {Wanted.ContentType})";
        }

        public string ToJson() =>
            EntryJson.Line(json =>
            {
                json.WriteString("key", Key);
                json.WriteString("kind", Wanted is null ? "delete" : "put");
                json.WriteString("formerVersion", Current?.Version?.ToString());
            });

        private static string Show(ReadOnlySpan<byte> value, int sameBytes)
        {
            int start = sameBytes < 2 * ContextBytes ? 0 : sameBytes - ContextBytes;

            // Skips the rest of a character of UTF-8.
            ReadOnlySpan<byte> shown = value[start..];
            shown = start == 0 ? shown : shown[Math.Max(0, shown.IndexOfAnyExceptInRange((byte)0x80, (byte)0xBF))..];
            return (start == 0 ? "" : "…") + EscapedText.Of(shown, EscapedText.ShownCharacters);
        }
    }
}
