using System.Text;
using Diststore.Redis.Commands;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Handlers;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Tests.Redis;

/// <summary>A client of RESP3 with a session, but without a connection.</summary>
internal sealed class FakeListener : IClient
{
    private readonly Session _session;
    private Failure? _failure; // of the last command

    public FakeListener(Backend backend)
    {
        _session = new Session(backend, this, readsCopies: false);
        _session.Replies.Protocol = 3;
    }

    public PushCommands Commands => _session.Pushes;

    public int MaxReplyBytes { get; set; } = int.MaxValue;

    public bool IsDisconnected { get; private set; }

    public string Address => "";

    public string LocalAddress => "";

    public string UserName => "";

    public long ReceivedAt => 0;

    public Rights Rights => Rights.Write;

    public string AllowedKeyPrefix => "";

    public bool RequiresToken => false;

    public CancellationToken Disconnected => CancellationToken.None;

    /// <summary>Executes a command, and returns its replies with spaces for their line ends.</summary>
    public async Task<string> AskAsync(string command)
    {
        _session.Add(new RespRequest(Array.ConvertAll(command.Split(' '), Encoding.Latin1.GetBytes), command.Length));
        while (_session.HasCommands)
        {
            await _session.ExecuteAsync();
        }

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
        Commands.Mailbox.MoveTo(_session.Replies, int.MaxValue);
        return TakeReplies();
    }

    public bool TryHoldReplies(int totalBytes) => totalBytes <= MaxReplyBytes;

    public bool TryHoldCommands(int totalBytes) => true;

    public bool TryBecomeSubscriber() => true;

    public void Disconnect() => IsDisconnected = true;

    public ValueTask YieldAsync() => default;

    public bool TryAuthenticate(string name, string token) => throw new NotSupportedException();

    public void LogOut() => throw new NotSupportedException();

    public void OnCommand(CommandInfo info, string[] keys, Failure? failure, bool isForwarded) => _failure = failure;

    public void OnSetupFailed(string error) { }

    public Task<bool> WaitWhileBlockedAsync(Task wakeUp) => throw new NotSupportedException();

    public Task<bool> ConfirmRepliesAsync() => throw new NotSupportedException();

    public void TakeArrivedCommands() { }

    private string TakeReplies() =>
        Encoding.Latin1.GetString(_session.Replies.Take()).ReplaceLineEndings(" ").TrimEnd();
}
