using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;

namespace Diststore.Grains;

/// <summary>
/// Forwards calls to the primary, for nodes that cannot reach the primary directly. This grain runs in the silo of the
/// relay, and has no state. It always calls the primary directly, even if the relay's own node uses a relay. So no call
/// passes two relays. The calling nodes limit their calls in progress, so this grain needs no limit.
/// </summary>
[GrainType(TypeName), Reentrant, Immovable, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed class RelayGrain(ITransport transport) : PeerCallsGrain, IRelayGrain
{
    private const string TypeName = "diststore-relay";

    // Separates the relay from the target in the grain's key. A node's name cannot contain this character.
    private const char Separator = '>';

    public static GrainType Type { get; } = GrainType.Create(TypeName);

    // The node to which calls are forwarded. The grain's key has the form "relay>target".
    protected override PeerCalls Target => transport.Node(this.GetPrimaryKeyString().Split(Separator)[^1]);

    /// <summary>Returns the key of the grain that calls <paramref name="node"/> from the relay's silo.</summary>
    public static string KeyOf(string relay, string node) => $"{relay}{Separator}{node}";

    /// <summary>Returns the name of the relay in a grain key from <see cref="KeyOf"/>.</summary>
    public static string RelayOf(string key) => key.Split(Separator)[0];

    public override Task<Chunk> ExchangeChunkAsync(Chunk chunk) =>
        ((IPeerCallsGrain)Target.Peer).ExchangeChunkAsync(chunk);

    public Task<Reply<Guid>> StartOwnBackupAsync() => Target.Admin.StartOwnBackupAsync();

    public Task<BackupPart> ReadBackupAsync(Guid id) => Target.Admin.ReadBackupAsync(id);

    public Task<bool> EndBackupAsync(Guid id) => Target.Admin.EndBackupAsync(id);

    public Task<RoleResult> StepDownAsync() => Target.Admin.StepDownAsync();

    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        Target.Entries.PutLocalAsync(key, value, contentType);

    public Task<WriteResult> DeleteLocalAsync(string key) => Target.Entries.DeleteLocalAsync(key);

    public Task<ReadResult> GetLocalAsync(string key) => Target.Entries.GetLocalAsync(key);

    public Task<Reply<KeysResult>> GetKeysAsync(string? after) => Target.Entries.GetKeysAsync(after);
}
