using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>A key that only one writer uses, and the results of its writes. The value of write n is n.</summary>
internal sealed class OwnKey(string name)
{
    public string Name => name;

    /// <summary>The number of the last attempted write.</summary>
    public int Attempted { get; set; }

    /// <summary>The number of the last acknowledged write, or 0.</summary>
    public int LastAcknowledged { get; set; }

    /// <summary>The numbers of the writes that deleted the key.</summary>
    public List<int> Deletes { get; } = [];

    /// <summary>True if the outcome of the last write is unknown.</summary>
    public bool IsOutcomeUnknown { get; set; }
}

/// <summary>
/// Writes and deletes its own keys with ascending numbers. If an outcome is unknown, it no longer uses that key. One
/// task writes. Other threads may read the results.
/// </summary>
internal sealed class OwnKeysWriter(int number, UpNodes nodes, int padding = 0)
{
    private const int KeysAtOnce = 4;

    private readonly List<OwnKey> _keys = [];
    private readonly string _padding = new('.', padding);
    private int _acknowledged;
    private int _made;

    /// <summary>The number of acknowledged writes.</summary>
    public int Acknowledged => Volatile.Read(ref _acknowledged);

    /// <summary>The last write that failed at a node that is up, or <see langword="null"/>.</summary>
    public string? LastFailure { get; private set; }

    /// <summary>Writes until cancelled.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        var random = new Random(number);
        while (!stop.IsCancellationRequested)
        {
            OwnKey[] usable = [.. _keys.Where(static key => !key.IsOutcomeUnknown)];
            OwnKey key = usable.Length < KeysAtOnce ? New() : usable[random.Next(usable.Length)];
            SiloProcess[] up = nodes.Up;
            SiloProcess node = up[random.Next(up.Length)];
            Answer? answer = await WriteAsync(node.Http, key, deletes: key.Attempted > 0 && random.Next(5) == 0);
            if (key.IsOutcomeUnknown && nodes.Up.Contains(node))
            {
                LastFailure = $"{node.Name}: {answer?.ToString() ?? "no answer"}";
            }
        }
    }

    /// <summary>Returns each key with the number of its last acknowledged write.</summary>
    public (OwnKey Key, int LastAcknowledged)[] AcknowledgedWrites()
    {
        lock (_keys)
        {
            return [.. _keys.Select(static key => (key, key.LastAcknowledged))];
        }
    }

    /// <summary>
    /// Checks that a node returns the last acknowledged value of each key, or a later one. Call it after all writes
    /// have ended.
    /// </summary>
    /// <param name="http">The node.</param>
    /// <param name="expected">The acknowledged writes.</param>
    /// <param name="at">Details for the failure message.</param>
    /// <param name="strongly">Uses strong reads. Other reads may miss the latest writes.</param>
    public static async Task CheckAsync(
        HttpCalls http,
        IEnumerable<(OwnKey Key, int LastAcknowledged)> expected,
        string at,
        bool strongly = false
    )
    {
        foreach ((OwnKey key, int last) in expected)
        {
            Answer answer = await HttpCalls.UntilKnownAsync(
                () => strongly ? http.ReadStrongAsync(key.Name) : http.ReadAsync(key.Name),
                () => at
            );
            bool good = answer.Status switch
            {
                200 => int.Parse(answer.Text.TrimEnd('.'), CultureInfo.InvariantCulture) is var found
                    && found >= last
                    && found <= key.Attempted,
                404 => last == 0 || key.Deletes.Any(delete => delete >= last),
                _ => false,
            };
            Assert.True(good, $"{key.Name}: acknowledged {last}, attempted {key.Attempted}, answered {answer}; {at}");
        }
    }

    private OwnKey New()
    {
        var key = new OwnKey($"writer-{number}-{_made++}");
        lock (_keys)
        {
            _keys.Add(key);
        }

        return key;
    }

    private async Task<Answer?> WriteAsync(HttpCalls http, OwnKey key, bool deletes)
    {
        int attempt = ++key.Attempted;
        if (deletes)
        {
            key.Deletes.Add(attempt);
        }

        Answer? answer = null;
        try
        {
            using var value = new StringContent(attempt.ToString(CultureInfo.InvariantCulture) + _padding);
            answer = await http.SendAsync(
                deletes ? HttpMethod.Delete : HttpMethod.Put,
                $"/v1/kv/{key.Name}",
                deletes ? null : value
            );
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException or IOException)
        {
            // The node was killed.
        }

        if (answer is { Status: 200 or 201 or 204 } || (deletes && answer is { Status: 404 }))
        {
            key.LastAcknowledged = attempt;
            Interlocked.Increment(ref _acknowledged);
        }
        else
        {
            key.IsOutcomeUnknown = true;
        }

        return answer;
    }
}
