using System.Globalization;

namespace Diststore.Load;

/// <summary>Reads keys by Zipf's law at random nodes, and counts where the values came from.</summary>
internal static class SkewedReads
{
    private const int Connections = 8;

    /// <summary>Prints a row for <c>locality.sh</c>.</summary>
    public static async Task<int> RunAsync(Arguments arguments)
    {
        string[] urls = arguments.One("urls").Split(',');
        string[] masters = arguments.One("masters").Split(',');
        int keys = arguments.Number("of", 10_000);
        int readsPerWrite = arguments.Number("reads-per-write", 100);
        var reads = new Read?[arguments.Number("count", 100_000)];
        using var http = new HttpClient();
        var options = new ParallelOptions { MaxDegreeOfParallelism = Connections };
        await Parallel.ForAsync(1, keys + 1, options, (rank, _) => PutAsync(http, UriOf(node: 0, rank)));
        await Parallel.ForAsync(0, reads.Length, options, RequestAsync);

        // The first half has filled the local caches.
        Read[] counted = [.. reads[(reads.Length / 2)..].OfType<Read>()];
        Read[] atCacheNodes = Array.FindAll(counted, read => !masters.Contains(read.Node));
        double local = 100.0 * counted.Count(static read => read.IsHit) / counted.Length;
        double localAtCacheNodes = 100.0 * atCacheNodes.Count(static read => read.IsHit) / atCacheNodes.Length;
        int fromMasters = counted.Count(read => !read.IsHit && (read.Source is null || masters.Contains(read.Source)));
        int fromOthers = counted.Count(static read => !read.IsHit) - fromMasters;
        double thousands = counted.Length / 1000.0;
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{local:F1} % | {localAtCacheNodes:F1} % | {fromOthers / thousands:F1} | {fromMasters / thousands:F1}"
            )
        );
        return 0;

        // Each row has keys of its own, so that it finds no copies of an earlier row.
        Uri UriOf(int node, int rank) => new($"{urls[node]}/v1/kv/skewed/{urls.Length}/{readsPerWrite}/{rank}");

        async ValueTask RequestAsync(int index, CancellationToken cancellationToken)
        {
            int node = Random.Shared.Next(urls.Length);
            Uri uri = UriOf(node, NextRank(keys));
            if (index % readsPerWrite == 0)
            {
                await PutAsync(http, uri);
                return;
            }

            using HttpResponseMessage response = await http.GetAsync(uri, cancellationToken);
            response.EnsureSuccessStatusCode();
            string status = response.Headers.GetValues("Cache-Status").Single();
            response.Headers.TryGetValues("Diststore-Fetched-From", out IEnumerable<string>? source);
            bool isHit = status.Contains("; hit", StringComparison.Ordinal);
            reads[index] = new Read($"node-{node + 1}", isHit, source?.Single());
        }
    }

    /// <summary>Returns a rank from 1 to <paramref name="keys"/>. Rank N has a weight of about 1 / N.</summary>
    public static int NextRank(int keys) => (int)Math.Pow(keys + 1, Random.Shared.NextDouble());

    private static async ValueTask PutAsync(HttpClient http, Uri uri)
    {
        using var value = new ByteArrayContent(new byte[100]);
        using HttpResponseMessage response = await http.PutAsync(uri, value);
        response.EnsureSuccessStatusCode();
    }

    private sealed record Read(string Node, bool IsHit, string? Source);
}
