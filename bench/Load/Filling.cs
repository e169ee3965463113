using Diststore.Client;

namespace Diststore.Load;

/// <summary>Stores many numbered entries, reads random ones, and lists all.</summary>
internal static class Filling
{
    /// <summary>Stores the entries from number <c>--from</c> to <c>--to</c>, exclusive.</summary>
    public static async Task<int> FillAsync(Arguments arguments)
    {
        int next = arguments.Number("from", 0) - 1,
            end = arguments.Number("to", 0),
            bytes = arguments.Number("bytes", 100);
        var connections = new Connections(arguments);
        await connections.RunAsync(async client =>
        {
            PutRequest request = PutRequest.V1(client.Host, bytes);
            for (int number = Interlocked.Increment(ref next); number < end; number = Interlocked.Increment(ref next))
            {
                int status = await client.SendAsync(request.Of((ulong)number));
                if (status is not (201 or 204))
                {
                    connections.AddUnexpected(status);
                }
            }
        });
        return connections.Report() ? 0 : 1;
    }

    /// <summary>Reads <c>--count</c> random entries out of the first <c>--of</c>, and compares their values.</summary>
    public static async Task<int> ReadAsync(Arguments arguments)
    {
        int left = arguments.Number("count", 0),
            of = arguments.Number("of", 0);
        byte[] expected = new byte[arguments.Number("bytes", 100)];
        var connections = new Connections(arguments);
        await connections.RunAsync(async client =>
        {
            byte[] value = (byte[])expected.Clone();
            while (Interlocked.Decrement(ref left) >= 0)
            {
                ulong number = (ulong)Random.Shared.Next(of);
                int status = await client.SendAsync("GET", $"/v1/kv/{NumberedEntry.Key(number)}", []);
                NumberedEntry.WriteValue(number, value);
                if (status != 200)
                {
                    connections.AddUnexpected(status);
                }
                else if (!client.Body.SequenceEqual(value))
                {
                    throw new InvalidDataException($"{NumberedEntry.Key(number)} has a wrong value");
                }
            }
        });
        return connections.Report() ? 0 : 1;
    }

    /// <summary>Lists all keys and prints their number.</summary>
    public static async Task<int> ListAsync(Arguments arguments)
    {
        using DiststoreClient client = PatientClient.Create(arguments.One("get"));
        int count = await client.ListAsync().CountAsync();
        Console.WriteLine(count);
        return 0;
    }
}
