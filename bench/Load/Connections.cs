using System.Collections.Concurrent;

namespace Diststore.Load;

/// <summary>Many concurrent connections, spread evenly over the addresses. Each sends one request at a time.</summary>
internal sealed class Connections(Arguments arguments)
{
    private readonly string[] _urls = arguments.One("urls").Split(',');
    private readonly int _count = arguments.Number("connections", 64);
    private readonly ConcurrentDictionary<int, long> _unexpected = new();

    /// <summary>Runs the action on every connection, and waits for all.</summary>
    public Task RunAsync(Func<RawHttpClient, Task> action) =>
        Task.WhenAll(
            Enumerable
                .Range(0, _count)
                .Select(number =>
                    Task.Run(async () =>
                    {
                        using var client = new RawHttpClient(_urls[number % _urls.Length]);
                        await action(client);
                    })
                )
        );

    /// <summary>Counts a response with an unexpected status.</summary>
    public void AddUnexpected(int status) => _unexpected.AddOrUpdate(status, 1, static (_, count) => count + 1);

    /// <summary>The number of responses with an unexpected status.</summary>
    public long UnexpectedCount => _unexpected.Values.Sum();

    /// <summary>Prints the unexpected responses to standard error. Returns true if there were none.</summary>
    public bool Report()
    {
        foreach ((int status, long count) in _unexpected.OrderBy(static pair => pair.Key))
        {
            Console.Error.WriteLine($"{count} unexpected responses with status {status}");
        }

        return _unexpected.IsEmpty;
    }
}
