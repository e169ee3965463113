using System.Diagnostics;
using System.Globalization;
using System.Net.Http.Headers;
using System.Text;
using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>Remembers the last acknowledged write of up to 1,000 keys, deletes included. Not thread-safe.</summary>
internal sealed class KnownKeys
{
    private const int Concurrency = 8;

    // The staleness bound, and time for the answer. Later reads must show the last write.
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1.5);

    private readonly SortedDictionary<string, string?> _last;
    private long _written; // when the last write was acknowledged

    /// <summary>Begins without keys.</summary>
    public KnownKeys() => _last = new(StringComparer.Ordinal);

    /// <summary>Begins with what another instance knows now.</summary>
    public KnownKeys(KnownKeys other) => _last = new(other._last, StringComparer.Ordinal);

    /// <summary>Returns keys with the numbers from <paramref name="first"/> on.</summary>
    public static IEnumerable<string> Numbered(string prefix, int first, int count) =>
        Enumerable
            .Range(first, count)
            .Select(number => string.Create(CultureInfo.InvariantCulture, $"{prefix} {number:000}"));

    /// <summary>
    /// Writes a value to each key, or deletes the keys if it is null. Returns when all writes are acknowledged.
    /// </summary>
    /// <param name="http">The node that receives the writes.</param>
    /// <param name="keys">The keys.</param>
    /// <param name="value">The beginning of each value, or <see langword="null"/>.</param>
    /// <param name="explain">Returns details for the failure message.</param>
    /// <param name="length">The length of the rest. It cannot be compressed and differs between keys.</param>
    public async Task WriteAsync(
        HttpCalls http,
        IEnumerable<string> keys,
        string? value,
        Func<string> explain,
        int length = 0
    )
    {
        string[] written = [.. keys];
        string?[] values = [.. written.Select(key => value is null ? null : value + Rest(key, length))];
        await Parallel.ForEachAsync(
            written.Zip(values),
            new ParallelOptions { MaxDegreeOfParallelism = Concurrency },
            async (write, _) => await http.PutUntilDoneAsync(write.First, write.Second, explain)
        );
        foreach ((string key, string? done) in written.Zip(values))
        {
            _last[key] = done;
        }

        _written = Stopwatch.GetTimestamp();
    }

    /// <summary>Waits until <see cref="FindProblemAsync"/> finds none.</summary>
    public Task WaitUntilCompleteAsync(ProcessCluster cluster, TimeSpan deadline) =>
        Eventually.TrueAsync(() => FindProblemAsync(cluster), deadline, cluster.Tails);

    /// <summary>
    /// Returns <see langword="null"/> if all nodes run, two masters are in sync, and each node returns all keys. Fails
    /// if a node has exited or returns a wrong value.
    /// </summary>
    public async Task<string?> FindProblemAsync(ProcessCluster cluster)
    {
        string[] exited =
        [
            .. cluster
                .Nodes.Where(static node => !node.IsRunning)
                .Select(static node => $"{node.Name} exited: {node.Process.Tail(1)}"),
        ];
        Assert.True(exited.Length == 0, string.Join("; ", exited));
        bool isComplete = await CheckAsync(cluster);
        ClusterView view = await cluster.Nodes[^1].Http.ClusterAsync();
        if (!isComplete)
        {
            return $"a node does not answer: {view}";
        }

        return view.HasTwoMasters ? null : $"{view}";
    }

    /// <summary>Fails if a running node returns a wrong value. A node may refuse to answer.</summary>
    /// <returns>True if all nodes have answered.</returns>
    public async Task<bool> CheckAsync(ProcessCluster cluster)
    {
        bool isComplete = true;
        foreach (SiloProcess node in cluster.Running)
        {
            string[]? wrong = await FindWrongAsync(node.Http);
            string first = string.Join("; ", wrong?.Take(5) ?? []);
            Assert.True(
                wrong is null or [],
                $"{wrong?.Length} of {_last.Count} keys are wrong at {node.Name}: {first}\n{cluster.Tails()}"
            );
            isComplete &= wrong is not null;
        }

        return isComplete;
    }

    /// <summary>Returns whether a node has the last value of each key. Waits until it answers.</summary>
    public async Task<bool> AreAllAtAsync(HttpCalls http, Func<string> explain)
    {
        string[] wrong = await Eventually.GetAsync(
            async () => (await FindWrongAsync(http), $"{http.Url} does not answer"),
            Eventually.Timeout,
            explain
        );
        return wrong.Length == 0;
    }

    /// <summary>Takes over what a node has, after the cluster has reported a loss.</summary>
    /// <returns>The number of keys whose last acknowledged write is gone.</returns>
    public async Task<int> AcceptAsync(HttpCalls http, Func<string> explain)
    {
        string?[] read = await Eventually.GetAsync<string?[]>(
            async () => (await ReadAsync(http), $"{http.Url} does not answer"),
            Eventually.Timeout,
            explain
        );
        (string Key, string? Value)[] lost =
        [
            .. _last
                .Zip(read)
                .Where(static pair => pair.First.Value != pair.Second)
                .Select(static pair => (pair.First.Key, pair.Second)),
        ];
        Array.ForEach(lost, pair => _last[pair.Key] = pair.Value);
        return lost.Length;
    }

    // Returns a line for each wrong key, or null if the node cannot answer now.
    private async Task<string[]?> FindWrongAsync(HttpCalls http)
    {
        bool mayBeOld = Stopwatch.GetElapsedTime(_written) < Bound;
        if (await ReadAsync(http) is not { } read)
        {
            return null;
        }

        string[] wrong =
        [
            .. _last
                .Zip(read)
                .Where(static pair => pair.First.Value != pair.Second)
                .Select(static pair => $"{pair.First.Key} is {Short(pair.Second)}, not {Short(pair.First.Value)}"),
        ];
        return mayBeOld && wrong.Length > 0 ? null : wrong;
    }

    // Returns the values in the order of the keys, with null for a key that does not exist.
    private async Task<string?[]?> ReadAsync(HttpCalls http)
    {
        using var body = new ByteArrayContent(JsonSerializer.SerializeToUtf8Bytes(new { keys = _last.Keys }));
        body.Headers.ContentType = new MediaTypeHeaderValue("application/json");
        Answer? answer = await http.SendAsync(HttpMethod.Post, "/v1/read", body).OrNothingAsync();
        if (answer is null or { Status: 503 })
        {
            return null;
        }

        Assert.True(answer.Status == 200, $"{http.Url}: {answer}");
        using JsonDocument json = JsonDocument.Parse(answer.Body);
        Assert.Equal(JsonValueKind.Null, json.RootElement.GetProperty("next").ValueKind);
        return
        [
            .. json
                .RootElement.GetProperty("entries")
                .EnumerateArray()
                .Select(static entry =>
                    entry.ValueKind == JsonValueKind.Null
                        ? null
                        : Encoding.UTF8.GetString(entry.GetProperty("value").GetBytesFromBase64())
                ),
        ];
    }

    private static string Rest(string key, int length)
    {
        byte[] bytes = new byte[length / 4 * 3];
        new Random(key.Sum(static c => c) + length).NextBytes(bytes);
        return Convert.ToBase64String(bytes);
    }

    private static string Short(string? value) =>
        value is null ? "gone" : $"'{(value.Length > 30 ? value[..30] + "..." : value)}'";
}
