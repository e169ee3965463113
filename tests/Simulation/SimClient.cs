using System.Net;
using Diststore.Server.Redis;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Simulation;

/// <summary>The connection of a session, with all rights and unlimited memory. Its commands do not block.</summary>
internal class SimClient : IClient
{
    private readonly Dispatcher _dispatcher;

    public SimClient(RedisServices services, bool usesLocalCache = false)
    {
        var address = new IPEndPoint(IPAddress.Loopback, port: 0);
        var peer = new Peer(
            address,
            address,
            static () => throw new InvalidOperationException("these clients get no pushes"),
            Gone.Token
        );
        Session = new Session(services, this, peer, usesLocalCache);
        _dispatcher = new Dispatcher(Session);
    }

    /// <summary>Cancelled when the node learns that the client has closed the connection.</summary>
    public CancellationTokenSource Gone { get; } = new();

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

        Session.HasFailed = false;
        return Session.Replies.Take();
    }

    public User Authenticate(string name, string? token) => new(name, Prefix: "", Rights.Admin);

    public bool TryHold(int furtherBytes, bool isWriteDone = false) => true;

    public bool TryBecomeSubscriber() => true;

    public void Report(QueuedCommand command) { }

    public virtual Task<bool> WaitAsync(Task task) => throw new NotSupportedException();

    public virtual Task<bool> ConfirmRepliesAsync() => throw new NotSupportedException();
}
