using System.Diagnostics;
using Diststore.Client;
using static Diststore.Load.Wide.Template;

namespace Diststore.Load.Wide;

/// <summary>
/// Runs the usual work of a cluster beside a load: readers, a watch, listings, and keys that expire. All go through
/// the gateway. Their rates are fixed, so that they do not take whatever processor time is free.
/// </summary>
/// <param name="inputs">The servers.</param>
/// <param name="prefix">The prefix of the keys that the load writes.</param>
/// <param name="keys">The number of these keys.</param>
internal sealed class ClusterInUse(Inputs inputs, string prefix, int keys)
{
    private const int Readers = 4;
    private const int ReadsPerSecond = 400;
    private const int ChangesPerSecond = 10;
    private const int ExpiriesPerSecond = 50;
    private const string Watched = "settings/";

    private static readonly TimeSpan LastExpiry = TimeSpan.FromSeconds(1.2);

    private readonly Server _http = inputs.Ours("http", "gateway");
    private readonly Server _redis = inputs.Ours("redis", "gateway");

    public void Run(Action<Turn> load, Turn turn)
    {
        Template listing = HttpLink.Request("GET", $"/v1/kv?prefix={prefix}&values=true&limit=100&consistency=strong");
        Template change = HttpLink.Request("PUT", $"/v1/kv/{Watched}{Below(Inputs.Spread)}", Letters(100));
        Template mortal = RespLink.Pipeline(["SET", $"session:{NewName}", Letters(100), "PX", "200"]);
        using var end = new CancellationTokenSource();
        var isWatching = new TaskCompletionSource();
        Task watch = WatchAsync(isWatching, end.Token);
        Task.WhenAny(isWatching.Task, watch).Unwrap().GetAwaiter().GetResult();
        Task all = Task.WhenAll([
            watch,
            Repeat(_http, listing, perSecond: 1),
            Repeat(_http, change, ChangesPerSecond),
            Repeat(_redis, mortal, ExpiriesPerSecond),
            .. Enumerable.Range(0, Readers).Select(_ => Repeat(_http, Read(), ReadsPerSecond / Readers)),
        ]);
        try
        {
            load(turn);
        }
        finally
        {
            end.Cancel();
        }

        all.GetAwaiter().GetResult();
        if (turn.Duration > LastExpiry)
        {
            Thread.Sleep(LastExpiry); // otherwise keys would expire in the turn of the quiet cluster
        }

        Template Read() => HttpLink.Request("GET", $"/v1/kv/{prefix}{Below(Math.Min(keys, 1000))}");

        Task Repeat(Server server, Template request, int perSecond) =>
            Task.Factory.StartNew(
                () => CallSteadily(server, request, TimeSpan.FromSeconds(1.0 / perSecond), turn),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            );
    }

    private static void CallSteadily(Server server, Template request, TimeSpan period, Turn turn)
    {
        using Link link = server.Connect();
        var clock = Stopwatch.StartNew();
        for (TimeSpan due = period / 2; due < turn.Duration && clock.Elapsed < turn.Duration; due += period)
        {
            Thread.Sleep(Math.Max(0, (int)(due - clock.Elapsed).TotalMilliseconds));
            link.Call(request);
        }
    }

    private async Task WatchAsync(TaskCompletionSource isWatching, CancellationToken end)
    {
        using var client = new DiststoreClient($"http://{_http.Address}");
        try
        {
            await foreach (Change change in client.FollowAsync(new WatchOptions { Prefix = Watched }, end))
            {
                if (change.Kind == ChangeKind.Ready)
                {
                    isWatching.TrySetResult();
                }
            }

            throw new IOException("the watch has ended");
        }
        catch (OperationCanceledException) when (end.IsCancellationRequested)
        {
            // The turn is over.
        }
    }
}
