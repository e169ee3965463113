using System.Diagnostics;
using System.Text;
using Diststore.Client;

namespace Diststore.Load;

/// <summary>
/// Large amounts of data: long keys, large listings, many deletes, many entries that expire together.
/// </summary>
internal static class Volume
{
    /// <summary>Stores <c>--count</c> keys <c>long/000000000kkk...</c> of <c>--key-bytes</c> bytes.</summary>
    public static Task<int> LongKeysAsync(Arguments arguments)
    {
        int bytes = arguments.Number("key-bytes", 1000);
        return EachAsync(
            arguments,
            number => ("PUT", $"/v1/kv/{$"long/{number:000000000}".PadRight(bytes, 'k')}", [1]),
            201,
            204
        );
    }

    /// <summary>Stores <c>--count</c> entries <c>large/000000000</c> of <c>--bytes</c> bytes.</summary>
    public static Task<int> LargeAsync(Arguments arguments)
    {
        byte[] value = new byte[arguments.Number("bytes", 4 << 20)];
        NumberedEntry.WriteValue(1, value);
        return EachAsync(arguments, number => ("PUT", $"/v1/kv/large/{number:000000000}", value), 201, 204);
    }

    /// <summary>Deletes the first <c>--count</c> entries that fill stored.</summary>
    public static Task<int> DeleteAsync(Arguments arguments) =>
        EachAsync(arguments, static number => ("DELETE", $"/v1/kv/{NumberedEntry.Key((ulong)number)}", []), 204);

    /// <summary>
    /// Stores <c>--count</c> entries <c>mortal/000000000</c> that expire in the same second, <c>--in</c> seconds from
    /// now.
    /// </summary>
    public static Task<int> ExpireAsync(Arguments arguments)
    {
        long began = Stopwatch.GetTimestamp();
        int seconds = arguments.Number("in", 60);
        return EachAsync(
            arguments,
            number =>
            {
                int timeToLive = Math.Max(1, seconds - (int)Stopwatch.GetElapsedTime(began).TotalSeconds);
                return ("PUT", $"/v1/kv/mortal/{number:000000000}?ttl={timeToLive}", [1]);
            },
            201
        );
    }

    /// <summary>Streams a node's <c>/list</c>. Prints the number of keys that start with <c>--prefix</c>.</summary>
    public static async Task<int> NamesAsync(Arguments arguments)
    {
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false })
        {
            Timeout = Timeout.InfiniteTimeSpan,
        };
        using var lines = new StreamReader(await client.GetStreamAsync(new Uri(arguments.One("get"))), Encoding.UTF8);
        string prefix = arguments.One("prefix");
        int count = 0;
        while (await lines.ReadLineAsync() is { } line)
        {
            count += line.StartsWith(prefix, StringComparison.Ordinal) ? 1 : 0;
        }

        Console.WriteLine(count);
        return 0;
    }

    /// <summary>
    /// Lists all keys under <c>--prefix</c>, <c>--count</c> times, with <c>--connections</c> in parallel. Prints the
    /// number of keys. Fails if the listings differ.
    /// </summary>
    public static async Task<int> ListingsAsync(Arguments arguments)
    {
        int left = arguments.Number("count", 50);
        var counts = new HashSet<int>();
        using DiststoreClient client = PatientClient.Create(arguments.One("get"));
        await Task.WhenAll(
            Enumerable
                .Range(0, arguments.Number("connections", 8))
                .Select(async _ =>
                {
                    while (Interlocked.Decrement(ref left) >= 0)
                    {
                        int count = await client.ListAsync(arguments.One("prefix")).CountAsync();
                        lock (counts)
                        {
                            counts.Add(count);
                        }
                    }
                })
        );
        Console.WriteLine(string.Join(' ', counts));
        return counts.Count == 1 ? 0 : 1;
    }

    private static async Task<int> EachAsync(
        Arguments arguments,
        Func<int, (string Method, string Target, byte[] Body)> request,
        params int[] expected
    )
    {
        int next = -1,
            count = arguments.Number("count", 0);
        var connections = new Connections(arguments);
        await connections.RunAsync(async client =>
        {
            for (int number = Interlocked.Increment(ref next); number < count; number = Interlocked.Increment(ref next))
            {
                (string method, string target, byte[] body) = request(number);
                int status = await client.SendAsync(method, target, body);
                if (!expected.Contains(status))
                {
                    connections.AddUnexpected(status);
                }
            }
        });
        return connections.Report() ? 0 : 1;
    }
}
