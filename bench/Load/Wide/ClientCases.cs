using System.Diagnostics;
using Diststore.Client;

namespace Diststore.Load.Wide;

/// <summary>The cases of the .NET client.</summary>
internal sealed class ClientCases(Inputs inputs)
{
    private const int Keys = 100;

    private readonly (string Name, string Address)[] _ours = inputs.Servers("http");

    public IEnumerable<Case> All()
    {
        foreach (int bytes in inputs.ValueSizes)
        {
            string value = inputs.Text(bytes);
            string prefix = $"client/{bytes}/";
            Lazy<bool> data = Case.Once(() => FillAsync(prefix, value).GetAwaiter().GetResult());
            yield return Of($"get of {bytes:N0} bytes", data, (client, i) => client.GetAsync(prefix + (i % Keys)));
            yield return Of($"put of {bytes:N0} bytes", data, (client, i) =>
                client.PutAsync(prefix + (i % Keys), value)
            );
            if (bytes == inputs.ValueSizes[0])
            {
                yield return Of("listing of 100", data, (client, _) =>
                    client.ListEntriesAsync(prefix).CountAsync().AsTask()
                );
            }
        }

        foreach (int watchers in (int[])[1, 10, 100])
        {
            yield return Measured($"a change that {watchers} watch", data: null, (client, duration) =>
                WatchAsync(client, watchers, duration)
            );
        }
    }

    private static async Task<double> RepeatAsync(Func<int, Task> call, int callers, TimeSpan duration)
    {
        int calls = 0;
        var clock = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, callers).Select(_ => CallAsync()));
        return calls / clock.Elapsed.TotalSeconds;

        async Task CallAsync()
        {
            while (clock.Elapsed < duration)
            {
                await call(Interlocked.Increment(ref calls));
            }
        }
    }

    // Makes each change when all watchers have seen the one before.
    private static async Task<double> WatchAsync(DiststoreClient client, int watchers, TimeSpan duration)
    {
        using var end = new CancellationTokenSource(duration + TimeSpan.FromSeconds(30));
        var options = new WatchOptions { Prefix = $"watched/{Guid.NewGuid()}/" };
        IAsyncEnumerator<Change>[] streams =
        [
            .. Enumerable.Range(0, watchers).Select(_ => client.FollowAsync(options).GetAsyncEnumerator(end.Token)),
        ];
        await Task.WhenAll(streams.Select(static stream => ReadUntilAsync(stream, ChangeKind.Ready)));
        double rate = await RepeatAsync(ChangeAsync, callers: 1, duration);
        await Task.WhenAll(streams.Select(static stream => stream.DisposeAsync().AsTask()));
        return rate;

        async Task ChangeAsync(int number)
        {
            await client.PutAsync(options.Prefix + "key", $"{number}");
            await Task.WhenAll(streams.Select(static stream => ReadUntilAsync(stream, ChangeKind.Put)));
        }
    }

    private static async Task ReadUntilAsync(IAsyncEnumerator<Change> stream, ChangeKind kind)
    {
        do
        {
            if (!await stream.MoveNextAsync())
            {
                throw new IOException("a watch has ended");
            }
        } while (stream.Current.Kind != kind);
    }

    private async Task FillAsync(string prefix, string value)
    {
        using var client = new DiststoreClient($"http://{_ours[0].Address}");
        await Task.WhenAll(Enumerable.Range(0, Keys).Select(i => client.PutAsync(prefix + i, value)));
    }

    private Case Of(string name, Lazy<bool> data, Func<DiststoreClient, int, Task> call) =>
        Measured(name, data, (client, duration) => RepeatAsync(i => call(client, i), Inputs.Connections, duration));

    private Case Measured(string name, Lazy<bool>? data, Func<DiststoreClient, TimeSpan, Task<double>> measure)
    {
        return new Case($".NET: {name}", Array.ConvertAll(_ours, At), Peers: [], data);

        Contender At((string Name, string Address) server) => new(server.Name, duration =>
            {
                using var client = new DiststoreClient($"http://{server.Address}");
                return measure(client, duration).GetAwaiter().GetResult();
            });
    }
}
