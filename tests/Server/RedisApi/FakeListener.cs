using System.Net;
using System.Text;
using Diststore.Core.Model.Configuration;
using Diststore.RedisApi;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>A client of RESP3 with a session, but without a connection.</summary>
internal sealed class FakeListener : IClient
{
    private readonly Dispatcher _dispatcher;
    private Failure? _failure; // of the last command
    private bool _isAborted;

    public FakeListener(RedisServices services)
    {
        var address = new IPEndPoint(IPAddress.Loopback, 6379);
        var peer = new Peer(address, address, Disconnect: () => _isAborted = true, CancellationToken.None);
        Session = new Session(services, this, peer, usesLocalCache: false);
        Session.Replies.Protocol = 3;
        _dispatcher = new Dispatcher(Session);
    }

    public Session Session { get; }

    public int MaxReplyBytes { get; set; } = int.MaxValue;

    public bool IsDisconnected => _isAborted || Session.IsClosing;

    /// <summary>Executes a command, and returns its replies with spaces for their line ends.</summary>
    public async Task<string> AskAsync(string command)
    {
        _dispatcher.Add(
            new RespRequest(Array.ConvertAll(command.Split(' '), Encoding.Latin1.GetBytes), command.Length)
        );
        while (_dispatcher.HasCommands)
        {
            await _dispatcher.ExecuteAsync();
        }

        Session.HasFailed = false;
        return TakeReplies();
    }

    /// <summary>Executes a command, and drops its replies. Returns the error, or null.</summary>
    public async Task<string?> ExecuteAsync(string command)
    {
        await AskAsync(command);
        return _failure?.Text;
    }

    /// <summary>Returns the waiting pushes, with spaces for their line ends.</summary>
    public string TakePushes()
    {
        _dispatcher.TakePushes(int.MaxValue);
        return TakeReplies();
    }

    public User? Authenticate(string name, string? token) => new(name, KeyRights.All, Rights.Write);

    public bool TryHold(int furtherBytes, bool isWriteDone = false) =>
        isWriteDone || Session.Replies.Length + furtherBytes <= MaxReplyBytes;

    public bool TryBecomeSubscriber() => true;

    public void Report(QueuedCommand command) => _failure = command.Failure;

    public Task<bool> WaitAsync(Task task) => throw new NotSupportedException();

    public Task<bool> ConfirmPopAsync(byte[] reply) => throw new NotSupportedException();

    public void OnBlockingCommand() => throw new NotSupportedException();

    private string TakeReplies() => Encoding.Latin1.GetString(Session.Replies.Take()).ReplaceLineEndings(" ").TrimEnd();
}
