using Diststore.Client;

namespace Diststore.Load.Wide;

/// <summary>The cases of the .NET client.</summary>
internal sealed class ClientCases(Inputs inputs)
{
    private const int Keys = 100;

    private readonly Server[] _builds = inputs.Servers("http", usualPlace: "gateway");

    public IEnumerable<Case> All()
    {
        foreach (int bytes in inputs.SomeValueSizes)
        {
            string value = inputs.Random.GetHexString(bytes);
            string prefix = $"client/{bytes}/";
            Lazy<bool> data = Case.Once(() => FillAsync(prefix, value).GetAwaiter().GetResult());
            yield return Of(Kind.Reads, $"get of {bytes:N0} bytes", data, (client, i) =>
                client.GetAsync(prefix + (i % Keys))
            );
            yield return Of(Kind.Writes, $"put of {bytes:N0} bytes", data, (client, i) =>
                client.PutAsync(prefix + (i % Keys), value)
            );
            if (bytes == inputs.ValueSizes[0])
            {
                yield return Of(Kind.Listings, "listing of 100", data, (client, _) =>
                    client.ListEntriesAsync(prefix).CountAsync().AsTask()
                );
            }
        }

        foreach (int watchers in (int[])[1, 10, 100])
        {
            yield return Measured(Kind.Others, $"a change that {watchers} watch", data: null, (client, turn) =>
                WatchAsync(client, watchers, turn)
            );
        }
    }

    private static async Task RepeatAsync(Func<int, Task> call, int callers, Turn turn)
    {
        int calls = 0;
        turn.Start();
        await Task.WhenAll(Enumerable.Range(0, callers).Select(_ => CallAsync()));
        turn.Stop(calls);

        async Task CallAsync()
        {
            while (turn.Elapsed < turn.Duration)
            {
                await call(Interlocked.Increment(ref calls));
            }
        }
    }

    // Makes each change when all watchers have seen the one before.
    private static async Task WatchAsync(DiststoreClient client, int watchers, Turn turn)
    {
        using var end = new CancellationTokenSource(turn.Duration + TimeSpan.FromSeconds(30));
        var options = new WatchOptions { Prefix = $"watched/{Guid.NewGuid()}/" };
        IAsyncEnumerator<Change>[] streams =
        [
            .. Enumerable.Range(0, watchers).Select(_ => client.FollowAsync(options).GetAsyncEnumerator(end.Token)),
        ];
        await Task.WhenAll(streams.Select(static stream => ReadUntilAsync(stream, ChangeKind.Ready)));
        await RepeatAsync(ChangeAsync, callers: 1, turn);
        await Task.WhenAll(streams.Select(static stream => stream.DisposeAsync().AsTask()));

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

    private Task FillAsync(string prefix, string value) =>
        Task.WhenAll(
            _builds
                .DistinctBy(static server => server.System)
                .Select(async server =>
                {
                    using var client = new DiststoreClient($"http://{server.Address}");
                    await Task.WhenAll(Enumerable.Range(0, Keys).Select(i => client.PutAsync(prefix + i, value)));
                })
        );

    private Case Of(Kind kind, string name, Lazy<bool> data, Func<DiststoreClient, int, Task> call) =>
        Measured(kind, name, data, (client, turn) => RepeatAsync(i => call(client, i), Inputs.Connections, turn));

    private Case Measured(Kind kind, string name, Lazy<bool>? data, Func<DiststoreClient, Turn, Task> load)
    {
        return new Case($".NET: {name}", kind, Array.ConvertAll(_builds, At), data);

        Contender At(Server server) => new(server, turn =>
            {
                using var client = new DiststoreClient($"http://{server.Address}");
                load(client, turn).GetAwaiter().GetResult();
            });
    }
}
