using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>A key that one writer sets to ascending numbers, so that the age of each read is known.</summary>
internal sealed class NumberedKey
{
    private const string Name = "rewritten";
    public const string Path = "/v1/kv/" + Name;
    public const int ReadsPerSecond = 300;

    private readonly List<(int Number, long AcknowledgedAt)> _writes = []; // ascending

    /// <summary>The number of acknowledged writes.</summary>
    public int Writes => _writes.Count;

    /// <summary>
    /// Writes the next number through a running node. A write with an unknown outcome does not count.
    /// </summary>
    public async Task WriteAsync(ProcessCluster cluster)
    {
        int number = (_writes.Count > 0 ? _writes[^1].Number : 0) + 1;
        using var value = new StringContent(number.ToString(CultureInfo.InvariantCulture));
        SiloProcess node = cluster.Running.ElementAt(number % cluster.Running.Count());
        Answer? answer = await TryAsync(() => node.Http.SendAsync(HttpMethod.Put, Path, value));
        if (answer is { Status: 201 or 204 })
        {
            _writes.Add((number, Stopwatch.GetTimestamp()));
        }
    }

    /// <summary>Writes until cancelled.</summary>
    public Task WriteAsync(ProcessCluster cluster, CancellationToken stop, int perSecond = 10) =>
        EachAsync(perSecond, () => WriteAsync(cluster), stop);

    /// <summary>
    /// Reads until cancelled, and returns each number with the time at which its read began. 404 counts as 0.
    /// </summary>
    public static async Task<List<(int Number, long BegunAt)>> ReadAsync(HttpCalls http, CancellationToken stop)
    {
        List<(int, long)> reads = [];
        while (!stop.IsCancellationRequested)
        {
            long begunAt = Stopwatch.GetTimestamp();
            Answer answer = await http.ReadAsync(Name);
            Assert.True(answer.Status is 200 or 404 or 503, $"{http.Url}: {answer}");
            if (answer.Status != 503)
            {
                reads.Add((answer.Status == 200 ? int.Parse(answer.Text, CultureInfo.InvariantCulture) : 0, begunAt));
            }
        }

        return reads;
    }

    /// <summary>Returns how long before a read a newer value had been acknowledged, or zero.</summary>
    public TimeSpan AgeOf(int number, long begunAt)
    {
        int next = _writes.FindIndex(write => write.Number > number);
        return next < 0 || _writes[next].AcknowledgedAt >= begunAt
            ? TimeSpan.Zero
            : Stopwatch.GetElapsedTime(_writes[next].AcknowledgedAt, begunAt);
    }

    /// <summary>Returns the response, or <see langword="null"/> if there was none.</summary>
    public static async Task<T?> TryAsync<T>(Func<Task<T>> send)
        where T : class
    {
        try
        {
            return await send();
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
        {
            return null;
        }
    }

    /// <summary>Repeats a call until cancelled, one at a time and at a limited rate.</summary>
    public static async Task EachAsync(int perSecond, Func<Task> action, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            await action();
            await Task.Delay(TimeSpan.FromSeconds(1.0 / perSecond), TimeProvider.System, CancellationToken.None); // keeps the rate
        }
    }
}
