using System.Net;
using Diststore.Core.Model.Configuration;
using Diststore.RedisApi;
using Diststore.RedisApi.Sessions;

namespace Diststore.Simulation.Workloads;

/// <summary>The connection of a session, with all rights and unlimited memory.</summary>
internal class SimClient : IClient
{
    private readonly Dispatcher _dispatcher;

    public SimClient(RedisServices services, bool usesLocalCache = false)
    {
        var address = new IPEndPoint(IPAddress.Loopback, port: 0);
        var peer = new Peer(address, address, Disconnect: () => IsDisconnected = true, Gone.Token);
        Session = new Session(services, this, peer, usesLocalCache);
        _dispatcher = new Dispatcher(Session);
    }

    /// <summary>Cancelled when the node learns that the client has closed the connection.</summary>
    public CancellationTokenSource Gone { get; } = new();

    /// <summary>True if the process has closed the connection.</summary>
    public bool IsDisconnected
    {
        get => field || Session.IsClosing;
        private set;
    }

    protected Session Session { get; }

    /// <summary>Executes commands that have arrived together, and returns their replies.</summary>
    public async Task<byte[]> DispatchAsync(params IEnumerable<RespRequest> requests)
    {
        foreach (RespRequest request in requests)
        {
            _dispatcher.Add(request);
        }

        while (_dispatcher.HasCommands)
        {
            await _dispatcher.ExecuteAsync();
        }

        if (Gone.IsCancellationRequested)
        {
            Session.Pipelines.OnEnded();
        }

        Session.HasFailed = false;
        return Session.Replies.Take();
    }

    /// <summary>Executes commands that have arrived together, and returns the lines of their replies.</summary>
    public async Task<string[]> SendAsync(params string[] commands) =>
        SimRedisClients.LinesOf(await DispatchAsync(commands.Select(SimRedisClients.RequestOf)));

    /// <summary>Returns the lines of the pushes that have arrived.</summary>
    public string[] TakePushes()
    {
        _dispatcher.TakePushes(int.MaxValue / 2);
        return SimRedisClients.LinesOf(Session.Replies.Take());
    }

    public User Authenticate(string name, string? token) => new(name, KeyRights.All, Rights.Admin);

    public bool TryHold(int furtherBytes, bool isWriteDone = false) => true;

    public bool TryBecomeSubscriber() => true;

    public void Report(QueuedCommand command) { }

    public virtual async Task<bool> WaitAsync(Task task)
    {
        await task;
        return true;
    }

    public virtual Task<bool> ConfirmPopAsync(byte[] reply) => Task.FromResult(true);

    public void OnBlockingCommand() { }
}
