using System.Diagnostics;
using System.Net.Sockets;

namespace Diststore.Load.Wide;

/// <summary>One feature with one size of input.</summary>
/// <param name="Name">The name, which begins with the interface.</param>
/// <param name="Ours">The load at each place of Diststore. Each gets a row.</param>
/// <param name="Peers">The same load at the peers. The first one decides the order of the rows.</param>
/// <param name="Data">Stores what the case reads, when it is first used. Several cases can share it.</param>
internal sealed record Case(string Name, Contender[] Ours, Contender[] Peers, Lazy<bool>? Data = null)
{
    public static Lazy<bool> Once(Action store) =>
        new(() =>
        {
            store();
            return true;
        });
}

/// <summary>A load on one server.</summary>
/// <param name="Name">The name of the server.</param>
/// <param name="Measure">Runs the load for a time, and returns the requests per second.</param>
internal sealed record Contender(string Name, Func<TimeSpan, double> Measure)
{
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(30);

    /// <summary>Returns a load in which each connection sends a request as soon as it has its last reply.</summary>
    public static Contender Of(string name, Func<Link> connect, int connections, Template request, int seed)
    {
        var random = new Random(seed);
        return new Contender(name, duration =>
        {
            Link[] links = [.. Enumerable.Range(0, connections).Select(_ => connect())];
            try
            {
                return Run(links, request, random, duration);
            }
            finally
            {
                Array.ForEach(links, static link => link.Dispose());
            }
        });
    }

    private static double Run(Link[] links, Template request, Random random, TimeSpan duration)
    {
        Dictionary<Socket, Link> waiting = links.ToDictionary(static link => link.Socket);
        List<Socket> readable = [];
        long answered = 0;
        var clock = Stopwatch.StartNew();
        Array.ForEach(links, link => link.Send(request, random));
        while (waiting.Count > 0)
        {
            readable.Clear();
            readable.AddRange(waiting.Keys);
            Socket.Select(readable, checkWrite: null, checkError: null, ReplyTimeout);
            if (readable.Count == 0)
            {
                throw new IOException($"no reply within {ReplyTimeout}");
            }

            foreach (Socket socket in readable.Where(socket => waiting[socket].Receive()))
            {
                answered++;
                if (clock.Elapsed < duration)
                {
                    waiting[socket].Send(request, random);
                }
                else
                {
                    waiting.Remove(socket);
                }
            }
        }

        return answered / clock.Elapsed.TotalSeconds;
    }
}
