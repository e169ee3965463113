using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Fills a store with large values and damages its files.</summary>
internal static class Damage
{
    private const int Keys = 250;
    private const int Concurrency = 8;
    private const long LargeTable = 4 << 20; // bytes

    /// <summary>A small cache, so that reads go to the disk.</summary>
    public const string SmallCache = "Data:CacheBytes=1MiB";

    /// <summary>The keys that <see cref="FillAsync"/> stores.</summary>
    public static string[] LargeKeys { get; } =
    [.. Enumerable.Range(0, Keys).Select(static number => $"large-{number:000}")];

    /// <summary>Returns the value of a key. It cannot be compressed.</summary>
    public static string ValueOf(string key)
    {
        byte[] bytes = new byte[150_000];
        new Random(key.Sum(static c => c) + key.Length).NextBytes(bytes);
        return key + Convert.ToBase64String(bytes);
    }

    /// <summary>Stores all keys. They do not fit in memory, so most of them are in tables.</summary>
    public static Task FillAsync(HttpCalls http, Func<string> explain) =>
        Parallel.ForEachAsync(LargeKeys, new ParallelOptions { MaxDegreeOfParallelism = Concurrency }, async (key, _) =>
            await http.PutUntilDoneAsync(key, ValueOf(key), explain)
        );

    /// <summary>Waits until a running node has large tables, and flips one bit in each megabyte of them.</summary>
    public static Task FlipBytesAsync(string data)
    {
        // A fold and a flush make the first table seconds after the writes. RocksDB may also merge tables meanwhile.
        // Then the merged table is damaged instead.
        var damaged = new HashSet<string>();
        return Eventually.TrueAsync(
            () =>
            {
                string[] tables =
                [
                    .. Directory
                        .EnumerateFiles(data, "*.sst")
                        .Where(file =>
                            !damaged.Contains(file) && new FileInfo(file) is { Exists: true, Length: > LargeTable }
                        ),
                ];
                bool isComplete = tables.Count(FlipBytesOf) == tables.Length;
                damaged.UnionWith(tables);
                return Task.FromResult(isComplete && damaged.Count > 0 ? null : $"{data} has no large table");
            },
            Eventually.Timeout
        );
    }

    private static bool FlipBytesOf(string table)
    {
        try
        {
            using FileStream file = File.Open(
                table,
                FileMode.Open,
                FileAccess.ReadWrite,
                FileShare.ReadWrite | FileShare.Delete
            );
            for (long at = 100_000; at < file.Length - 1_000_000; at += 1_000_000)
            {
                file.Position = at;
                int there = file.ReadByte();
                file.Position = at;
                file.WriteByte((byte)(there ^ 0x10));
            }

            return true;
        }
        catch (FileNotFoundException)
        {
            return false;
        }
    }

    /// <summary>Reads every key until it is returned. Fails on a wrong value and on 404.</summary>
    public static async Task CheckAllAsync(HttpCalls http, Func<string> explain)
    {
        foreach (string key in LargeKeys)
        {
            await Eventually.TrueAsync(
                async () =>
                {
                    Answer answer = await http.FetchAsync($"/v1/kv/{key}");
                    Assert.True(answer.Status is 200 or 503, $"{key} at {http.Url}: {answer}\n{explain()}");
                    Assert.True(
                        answer.Status == 503 || answer.Text == ValueOf(key),
                        $"{key} at {http.Url} has another value\n{explain()}"
                    );
                    return answer.Status == 200 ? null : $"{key} at {http.Url}: {answer}";
                },
                Eventually.Timeout,
                explain
            );
        }
    }
}
