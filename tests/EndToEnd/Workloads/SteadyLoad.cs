using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// Clients that expect every request to succeed. Each posts the next number to its own key at one server. At the next
/// server it reads the key, reads it strongly, and reads a key that does not exist. Failures are recorded with their
/// time, together with the events of the test.
/// </summary>
internal sealed class SteadyLoad(params HttpCalls[] servers)
{
    private const int MinRequests = 200;

    private readonly ConcurrentQueue<string> _events = new();
    private readonly ConcurrentDictionary<string, string> _last = new();
    private int _answered;
    private int _failed;

    /// <summary>The number of successful requests.</summary>
    public int Answered => Volatile.Read(ref _answered);

    /// <summary>The number of failed requests.</summary>
    public int Failed => Volatile.Read(ref _failed);

    /// <summary>Sends requests until cancelled.</summary>
    public async Task RunAsync(int number, CancellationToken stop)
    {
        (HttpCalls writer, HttpCalls reader) = (
            servers[number % servers.Length],
            servers[(number + 1) % servers.Length]
        );
        string key = $"client {number}";
        string path = Uri.EscapeDataString(key);
        for (int round = 1; !stop.IsCancellationRequested; round++)
        {
            string value = round.ToString(CultureInfo.InvariantCulture);
            await CheckAsync(
                $"POST {value} to {key}",
                () => writer.PostAsync(key, value),
                static answer => answer.Status == 200
            );
            await CheckAsync(
                $"GET of {key} at {value}",
                () => reader.GetAsync(key),
                answer => answer.Status == 200 && IsUpTo(round, answer.Text)
            );
            await CheckAsync(
                $"strong GET of {key} at {value}",
                () => reader.FetchAsync($"/v1/kv/{path}?consistency=strong"),
                answer => answer.Status == 200 && answer.Text == value
            );
            await CheckAsync(
                "GET of a missing key",
                () => reader.GetAsync($"never {key}"),
                static answer => answer.Status == 404
            );
            _last[key] = value;
        }
    }

    /// <summary>Checks that a server has the last value of each key. Call it after all clients have ended.</summary>
    public async Task CheckLastValuesAsync(HttpCalls server, Func<string> explain)
    {
        foreach ((string key, string value) in _last)
        {
            Answer answer = await HttpCalls.UntilKnownAsync(() => server.ReadStrongAsync(key), explain);
            Assert.True(answer.Status == 200 && answer.Text == value, $"{key} is not {value}: {answer}\n{explain()}");
        }
    }

    /// <summary>Waits until more requests have succeeded.</summary>
    public Task WaitForProgressAsync()
    {
        int target = Answered + MinRequests;
        return Eventually.TrueAsync(
            () => Task.FromResult(Answered >= target ? null : $"{Answered} of {target} are answered"),
            Eventually.Timeout,
            ToString
        );
    }

    /// <summary>Records an event of the test.</summary>
    public void Record(string what) => _events.Enqueue($"{DateTime.Now:HH:mm:ss.fff} {what}");

    /// <inheritdoc/>
    public override string ToString() => string.Join('\n', _events);

    private static bool IsUpTo(int round, string text) =>
        int.TryParse(text, CultureInfo.InvariantCulture, out int shown) && shown > 0 && shown <= round;

    private async Task CheckAsync(string what, Func<Task<Answer>> request, Func<Answer, bool> isGood)
    {
        var clock = Stopwatch.StartNew();
        string outcome;
        try
        {
            Answer answer = await request();
            if (isGood(answer))
            {
                Interlocked.Increment(ref _answered);
                return;
            }

            outcome = $"{answer} by {answer.Node}";
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException or IOException)
        {
            outcome = e.Message;
        }

        Interlocked.Increment(ref _failed);
        Record($"{what}, sent {clock.ElapsedMilliseconds} ms ago: {outcome}");
    }
}
