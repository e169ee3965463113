using Diststore.Redis.Commands;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Simulation;

/// <summary>The connection of a session, with all rights and unlimited memory. Its commands do not block.</summary>
internal class SimClient(CancellationToken disconnected = default) : IClient
{
    public string Address => "";

    public string LocalAddress => "";

    public string UserName => "";

    public long ReceivedAt => 0;

    public Rights Rights => Rights.Admin;

    public string AllowedKeyPrefix => "";

    public bool RequiresToken => false;

    public virtual CancellationToken Disconnected => disconnected;

    public bool TryAuthenticate(string name, string token) => true;

    public void LogOut() { }

    public bool TryHoldReplies(int totalBytes) => true;

    public bool TryHoldCommands(int totalBytes) => true;

    public bool TryBecomeSubscriber() => true;

    public void OnCommand(CommandInfo info, string[] keys, Failure? failure, bool isForwarded) { }

    public void OnSetupFailed(string error) => throw new InvalidOperationException(error);

    public virtual Task<bool> WaitWhileBlockedAsync(Task wakeUp) => throw new NotSupportedException();

    public virtual Task<bool> ConfirmRepliesAsync() => throw new NotSupportedException();

    public void TakeArrivedCommands() { }

    public void Disconnect() => throw new InvalidOperationException("these clients get no pushes");

    public ValueTask YieldAsync() => default;
}
