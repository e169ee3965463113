using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// HTTP clients of every kind at one server. They never repeat a request, and send no <c>Idempotency-</c> header. Each
/// numbers its steps, and fails at an error and at a response that shows a lost or doubled write. Disposing ends them.
/// </summary>
internal sealed class PlainHttpClients : IAsyncDisposable
{
    private const int StepsPerSecond = 5; // of each client, at most
    private const int StepsInARow = 3;

    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1); // the default of LocalCache:MaxStaleness

    private readonly string _id = $"{Guid.NewGuid():N}";
    private readonly HttpCalls _http;
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Client> _clients = [];
    private readonly ConcurrentQueue<long> _postedAt = new(); // the timestamps of the responses to the forms

    private string? _version; // of the conditional client's key
    private volatile int _counter; // as last acknowledged

    private PlainHttpClients(HttpCalls http) => _http = http;

    public static async Task<PlainHttpClients> StartAsync(HttpCalls http)
    {
        var clients = new PlainHttpClients(http);
        await clients.CreateKeysAsync();
        clients.StartClients();
        return clients;
    }

    /// <summary>Waits until each client has done further steps. Fails, with these logs, if one has failed.</summary>
    public async Task WaitForStepsAsync(Func<string> logs)
    {
        Dictionary<Client, int> goals = _clients.ToDictionary(
            static client => client,
            static client => client.Steps + StepsInARow
        );
        await Eventually.TrueAsync(
            () => _clients.TrueForAll(client => client.Failure is not null || client.Steps >= goals[client]),
            () => $"{this}\n{logs()}"
        );
        string[] failures = [.. _clients.Select(static client => client.Failure).OfType<string>()];
        if (failures is not [])
        {
            Assert.Fail($"at {_http.Url}:\n{string.Join('\n', failures)}\n{logs()}");
        }
    }

    /// <summary>Returns the longest pause of each client since the last call, as a text.</summary>
    public string TakeLongestPauses()
    {
        IEnumerable<string> pauses = _clients.Select(static client =>
            string.Create(CultureInfo.InvariantCulture, $"{client.Kind} {client.TakeLongestPause().TotalSeconds:F2} s")
        );
        return $"the longest pauses at {_http.Url}: {string.Join(", ", pauses)}";
    }

    /// <inheritdoc/>
    public override string ToString() =>
        $"{_http.Url} has answered {string.Join(", ", _clients.Select(static one => $"{one.Kind} {one.Steps}"))}";

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();

        // WaitForStepsAsync reports failures. An exception here would hide the test's own.
        await Task.WhenAll(_clients.Select(static client => client.Loop))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stop.Dispose();
    }

    private static async Task<Answer> ExpectAsync(int status, Task<Answer> request)
    {
        Answer answer = await request;
        Assert.True(answer.Status == status, $"{answer}, not {status}");
        return answer;
    }

    // A key that does not exist yet counts as 0.
    private static int NumberOf(Answer answer)
    {
        Assert.True(answer.Status is 200 or 404, $"{answer}");
        return answer.Status == 404 ? 0 : int.Parse(answer.Text, CultureInfo.InvariantCulture);
    }

    private static string?[] FieldsOf(Answer answer, string array, string field)
    {
        using JsonDocument json = JsonDocument.Parse(answer.Body);
        return
        [
            .. json.RootElement.GetProperty(array).EnumerateArray().Select(one => one.GetProperty(field).GetString()),
        ];
    }

    private async Task CreateKeysAsync()
    {
        await ExpectAsync(201, _http.PutAsync($"{_id}:listed:a", "1"));
        await ExpectAsync(201, _http.PutAsync($"{_id}:listed:b", "1"));
        await ExpectAsync(201, _http.PutAsync($"{_id}:deleted:1", "1"));
        _version = (await ExpectAsync(201, _http.PutAsync($"{_id}:conditional", "0"))).ETag;
    }

    private void StartClients()
    {
        Start("forms", PostAsync);
        Start("puts", n => ExpectAsync(201, _http.PutAsync($"{_id}:put:{n}", "1"))); // a doubled one would get 204
        Start("conditional puts", PutConditionallyAsync);
        Start("deletes", DeleteAsync);
        Start("counters", AddAsync);
        Start("transactions", TransactAsync);
        Start("gets", _ => GetPostedAsync());

        // The keys differ, because a node caches the absence of a key.
        Start("gets of missing keys", n => ExpectAsync(404, _http.GetAsync($"{_id}:not-got:{n}")));
        Start("reads of missing keys", n => ExpectAsync(404, _http.ReadAsync($"{_id}:not-read:{n}")));
        Start("strong reads", _ => ReadCounterAsync());
        Start("listings", _ => ListAsync());
    }

    private void Start(string kind, Func<int, Task> step) => _clients.Add(new Client(kind, step, _stop.Token));

    private async Task PostAsync(int n)
    {
        await ExpectAsync(200, _http.PostAsync($"{_id}:form", $"{n}"));
        _postedAt.Enqueue(Stopwatch.GetTimestamp());
    }

    // A doubled put would get 412. So would the next one, if the response had a wrong version.
    private async Task PutConditionallyAsync(int n)
    {
        Assert.NotNull(_version);
        Answer answer = await ExpectAsync(204, _http.PutAsync($"{_id}:conditional", $"{n}", _version));
        Assert.NotEqual(_version, answer.ETag);
        _version = answer.ETag;
    }

    // The delete comes first, so that it meets the fault. A doubled one would get 404.
    private async Task DeleteAsync(int n)
    {
        await ExpectAsync(204, _http.SendAsync(HttpMethod.Delete, $"/v1/kv/{_id}:deleted:{n}"));
        await ExpectAsync(201, _http.PutAsync($"{_id}:deleted:{n + 1}", "1"));
    }

    private async Task AddAsync(int n)
    {
        Answer answer = await ExpectAsync(200, _http.SendAsync(HttpMethod.Post, $"/v1/kv/{_id}:counter?add=1"));
        Assert.Equal(n, NumberOf(answer));
        _counter = n;
    }

    private async Task TransactAsync(int n)
    {
        var operations = new[] { new { add = $"{_id}:a", by = 1 }, new { add = $"{_id}:b", by = 2 } };
        using JsonContent body = JsonContent.Create(new { operations });
        Answer answer = await ExpectAsync(200, _http.SendAsync(HttpMethod.Post, "/v1/transaction", body));
        Assert.Equal($"{n} {2 * n}", string.Join(' ', FieldsOf(answer, "results", "number")));
    }

    private async Task GetPostedAsync()
    {
        int oldestAllowed = _postedAt.Count(static postedAt => Stopwatch.GetElapsedTime(postedAt) > Bound);
        int value = NumberOf(await _http.GetAsync($"{_id}:form"));
        Assert.InRange(value, oldestAllowed, _postedAt.Count + 1);
    }

    private async Task ReadCounterAsync()
    {
        int acknowledged = _counter;
        int value = NumberOf(await _http.ReadStrongAsync($"{_id}:counter"));
        Assert.InRange(value, acknowledged, _counter + 1);
    }

    private async Task ListAsync()
    {
        Answer page = await ExpectAsync(200, _http.FetchAsync($"/v1/kv?prefix={_id}:listed:"));
        Assert.Equal($"{_id}:listed:a {_id}:listed:b", string.Join(' ', FieldsOf(page, "keys", "key")));
    }

    /// <summary>One loop. Its steps are numbered from 1.</summary>
    private sealed class Client
    {
        private volatile int _steps;
        private long _longestPauseTicks;

        public Client(string kind, Func<int, Task> step, CancellationToken stop)
        {
            Kind = kind;
            Loop = Task.Run(() => NumberedKey.EachAsync(StepsPerSecond, () => StepAsync(step), stop), stop);
        }

        public string Kind { get; }

        public Task Loop { get; }

        public int Steps => _steps;

        public string? Failure => Loop.Exception?.InnerException?.Message;

        public TimeSpan TakeLongestPause() => TimeSpan.FromTicks(Interlocked.Exchange(ref _longestPauseTicks, 0));

        private async Task StepAsync(Func<int, Task> step)
        {
            DateTimeOffset began = TimeProvider.System.GetUtcNow();
            var pause = Stopwatch.StartNew();
            try
            {
                await step(_steps + 1);
            }
            catch (Exception failure)
            {
                // The times lead to the lines in the servers' logs.
                string what = $"{Kind}, step {_steps + 1}, from {began:O} for {pause.Elapsed}";
                throw new InvalidOperationException($"{what}: {failure.Message}", failure);
            }

            if (pause.Elapsed.Ticks > Volatile.Read(ref _longestPauseTicks))
            {
                Volatile.Write(ref _longestPauseTicks, pause.Elapsed.Ticks);
            }

            _steps++;
        }
    }
}
