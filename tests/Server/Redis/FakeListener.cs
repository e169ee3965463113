using System.Text;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Pushes;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Tests.Redis;

/// <summary>A client of RESP3 without a connection. It can subscribe and track keys.</summary>
internal sealed class FakeListener : IClient
{
    private readonly RespWriter _replies = new(protocol: 3);

    public FakeListener(Backend backend) =>
        Commands = new PushCommands(backend, new Mailbox(backend.NextSessionId(), this), _replies);

    public PushCommands Commands { get; }

    public int MaxReplyBytes { get; set; } = int.MaxValue;

    public bool IsDisconnected { get; private set; }

    public string Address => "";

    public Rights Rights => Rights.Read;

    public string AllowedKeyPrefix => "";

    public bool RequiresToken => false;

    public CancellationToken Disconnected => CancellationToken.None;

    /// <summary>Executes a command, and drops its replies. Returns the error, or null.</summary>
    public async Task<string?> ExecuteAsync(string command)
    {
        string[] words = command.Split(' ');
        string? error = await Commands.ExecuteAsync(
            words[0].ToLowerInvariant(),
            Array.ConvertAll(words, Encoding.Latin1.GetBytes)
        );
        _replies.Clear();
        return error;
    }

    /// <summary>Returns the waiting pushes, with spaces for their line ends.</summary>
    public string TakePushes()
    {
        Commands.Mailbox.MoveTo(_replies, int.MaxValue);
        return Encoding.Latin1.GetString(_replies.Take()).ReplaceLineEndings(" ").TrimEnd();
    }

    public bool TryHoldReplies(int totalBytes) => totalBytes <= MaxReplyBytes;

    public bool TryHoldCommands(int totalBytes) => true;

    public bool TryBecomeSubscriber() => true;

    public void Disconnect() => IsDisconnected = true;

    public ValueTask YieldAsync() => default;

    public bool TryAuthenticate(string name, string token) => throw new NotSupportedException();

    public void LogOut() => throw new NotSupportedException();

    public void OnCommand(CommandInfo info, string[] keys, ReadOnlySpan<byte> reply, bool isForwarded = false) { }

    public void OnSetupFailed(string error) => throw new NotSupportedException();

    public void TakeArrivedCommands() => throw new NotSupportedException();
}
