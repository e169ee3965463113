using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Core.Model.History;

namespace Diststore.Cli.Configuring;

/// <summary>The writes that give some keys their wanted states, for <c>apply</c> and <c>rollback</c>.</summary>
internal sealed class Difference
{
    // With its keys and in Base64, a transaction of this size fits into a request.
    private const int MaxTransactionBytes = 4 << 20;

    private readonly List<List<KeyChange>> _transactions = [];

    /// <param name="current">The entries that exist.</param>
    /// <param name="wanted">The wanted state of each key that may change; null to delete it.</param>
    /// <param name="maxValueBytes">The server's limit for all values of a transaction together.</param>
    /// <exception cref="UsageException">The server would refuse a change.</exception>
    public Difference(
        Dictionary<string, DiststoreEntry> current,
        Dictionary<string, FileEntry?> wanted,
        int maxValueBytes = int.MaxValue
    )
    {
        long bytes = 0;
        IEnumerable<KeyChange> changes = wanted
            .Select(pair => new KeyChange(pair.Key, current.GetValueOrDefault(pair.Key), pair.Value))
            .Where(static change => change.Differs)
            .OrderBy(static change => change.Key, StringComparer.Ordinal);
        foreach (KeyChange change in changes)
        {
            Keys.Check(change.Key);
            if (change.Wanted?.Value.Length > maxValueBytes)
            {
                throw new UsageException(
                    $"nothing was changed: the value of {EscapedText.Of(change.Key)} has {change.Wanted.Value.Length} "
                        + $"bytes, and the server takes {maxValueBytes} (Limits:MaxValueBytes)"
                );
            }

            long size = change.Key.Length + (change.Wanted?.Value.Length ?? 0);
            bytes += size;
            if (
                _transactions is [] or [.., { Count: DiststoreTransaction.MaxOperations }]
                || bytes > Math.Min(MaxTransactionBytes, maxValueBytes)
            )
            {
                _transactions.Add([]);
                bytes = size;
            }

            _transactions[^1].Add(change);
        }
    }

    /// <summary>The number of keys that differ.</summary>
    public int Count => Changes.Count();

    /// <summary>True if the writes do not fit into one transaction.</summary>
    public bool IsSplit => _transactions.Count > 1;

    private IEnumerable<KeyChange> Changes => _transactions.SelectMany(static changes => changes);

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

    /// <summary>Prints a line for each key that differs, or with <paramref name="showsValues"/> its diff.</summary>
    public async Task PrintAsync(Terminal terminal, OutputKind output, bool showsValues)
    {
        foreach (KeyChange change in Changes)
        {
            string text = (output, showsValues) switch
            {
                (OutputKind.Json, _) => change.ToJson(showsValues),
                (_, true) => change.ToDiff(),
                _ => change.ToLine(),
            };
            await terminal.Text.WriteLineAsync(text);
        }

        await terminal.Text.FlushAsync();
        if (Count == 0)
        {
            terminal.Report("nothing differs");
        }
    }

    /// <summary>Names the changes that no rollback could undo.</summary>
    public void ReportFinalChanges(Terminal terminal, string[] historyPrefixes)
    {
        List<(string? Reason, string Key)> reasons = [];
        foreach (List<KeyChange> changes in _transactions)
        {
            long room = HistoryIndex.MaxBatchBytes;
            changes.ForEach(change => reasons.Add((change.FindWhyFinal(historyPrefixes, ref room), change.Key)));
        }

        foreach (IGrouping<string?, string> group in reasons.GroupBy(static one => one.Reason, static one => one.Key))
        {
            if (group.Key is { } reason)
            {
                terminal.Report($"these changes cannot be undone, because {reason}: {EscapedText.OfSome([.. group])}");
            }
        }
    }

    /// <summary>Writes the difference, if each of its keys still has the version that was read.</summary>
    /// <param name="client">The cluster.</param>
    /// <param name="deployment">The first part of the deployment; null for changes by hand.</param>
    /// <param name="cancellationToken">Cancels the writes.</param>
    /// <exception cref="CommandFailedException">A key has changed, or only some transactions were done.</exception>
    public async Task WriteAsync(
        DiststoreClient client,
        DeploymentPartBody? deployment,
        CancellationToken cancellationToken
    )
    {
        int written = 0;
        try
        {
            foreach (List<KeyChange> changes in _transactions)
            {
                var transaction = new DiststoreTransaction();
                changes.ForEach(change => change.AddTo(transaction));
                transaction.Deployment = deployment is null
                    ? null
                    : deployment with
                    {
                        More = changes != _transactions[^1],
                    };
                TransactionResult result = await client.TransactAsync(transaction, options: null, cancellationToken);
                if (result.Status != TransactionStatus.Committed)
                {
                    string cause = result.FailedConditions is [int first, ..]
                        ? $"{EscapedText.Of(changes[first].Key)} has changed meanwhile"
                        : "another deployment of these keys has written meanwhile";
                    throw new CommandFailedException(
                        ExitCode.Negative,
                        written == 0 ? $"nothing was changed: {cause}" : cause
                    );
                }

                written += changes.Count;
                deployment = deployment is null
                    ? null
                    : deployment with
                    {
                        Id = deployment.Id ?? $"{result.Results[0].Version}",
                        After = $"{result.Results[^1].Version}",
                    };
            }
        }
        catch (Exception e) when (written > 0 && Failures.Of(e) is { } failure)
        {
            string advice = failure.Code == ExitCode.Negative ? "" : "; repeat the command";
            throw Failures.Incomplete(failure, $"the first {written} keys were written{advice}", e);
        }
    }
}
