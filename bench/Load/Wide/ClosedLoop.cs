namespace Diststore.Load.Wide;

/// <summary>A load in which each connection sends a request as soon as it has its last reply.</summary>
internal sealed class ClosedLoop(Server server, Template request, int connections, Random random)
{
    private const int SilenceMilliseconds = 1;

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(30);

    /// <summary>The operations that one request counts for.</summary>
    public int Operations { get; init; } = 1;

    /// <summary>A request that a further connection sends whenever no reply has come for a millisecond.</summary>
    public Template? Reminder { get; init; }

    public void Run(Turn turn)
    {
        Link[] links = [.. Enumerable.Range(0, connections + (Reminder is null ? 0 : 1)).Select(_ => server.Connect())];
        try
        {
            using var epoll = new Epoll(Array.ConvertAll(links, static link => link.Socket));
            turn.Start();
            turn.Stop(Operations * Repeat(links, epoll, turn));
        }
        finally
        {
            Array.ForEach(links, static link => link.Dispose());
        }
    }

    // Returns the number of requests.
    private long Repeat(Link[] links, Epoll epoll, Turn turn)
    {
        var sentAt = new TimeSpan[connections];
        Array.ForEach(links[..connections], link => link.Send(request, random));
        long answered = 0;
        int waiting = connections;
        TimeSpan now = TimeSpan.Zero; // of the last reply
        while (waiting > 0)
        {
            int count = epoll.Wait(Reminder is null ? (int)ReplyTimeout.TotalMilliseconds : SilenceMilliseconds);
            if (count == 0)
            {
                OnSilence(links[^1], turn.Elapsed - now);
            }

            for (int position = 0; position < count; position++)
            {
                int i = epoll[position];
                if (!links[i].Receive() || i == connections)
                {
                    continue;
                }

                answered++;
                now = turn.Elapsed;
                turn.Longest = now - sentAt[i] > turn.Longest ? now - sentAt[i] : turn.Longest;
                if (now < turn.Duration)
                {
                    sentAt[i] = now;
                    links[i].Send(request, random);
                }
                else
                {
                    waiting--;
                }
            }
        }

        return answered;
    }

    private void OnSilence(Link last, TimeSpan silence)
    {
        if (silence >= ReplyTimeout)
        {
            throw new IOException($"no reply from {server.System} within {ReplyTimeout}");
        }

        if (Reminder is not null && !last.IsWaiting)
        {
            last.Send(Reminder, random);
        }
    }
}
