using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>Counts the keys that have a problem, and keeps the first ones of each reason. Thread-safe.</summary>
internal sealed class KeyFindings
{
    private const int MaxKeysShown = 20;

    private readonly Lock _lock = new();

    // Guarded by _lock.
    private readonly SortedDictionary<string, (long Count, List<KeyName> Shown)> _reasons = new(StringComparer.Ordinal);

    public long Count
    {
        get
        {
            lock (_lock)
            {
                return _reasons.Values.Sum(static keys => keys.Count);
            }
        }
    }

    public void Add(string reason, KeyName key)
    {
        lock (_lock)
        {
            (long count, List<KeyName> shown) = _reasons.GetValueOrDefault(reason, (0, []));
            if (count < MaxKeysShown)
            {
                shown.Add(key);
            }

            _reasons[reason] = (count + 1, shown);
        }
    }

    /// <summary>Writes each reason and its keys to standard error.</summary>
    /// <param name="terminal">The terminal.</param>
    /// <param name="verdict">The words behind the number of keys, such as "cannot be copied".</param>
    public void Report(Terminal terminal, string verdict)
    {
        lock (_lock)
        {
            foreach ((string reason, (long count, List<KeyName> shown)) in _reasons)
            {
                terminal.Report($"{count:N0} {(count == 1 ? "key" : "keys")} {verdict}, because {reason}:");
                shown.ForEach(key => terminal.Error.WriteLine($"  {key}"));
                if (count > shown.Count)
                {
                    terminal.Error.WriteLine($"  and {count - shown.Count:N0} more");
                }
            }
        }
    }
}
