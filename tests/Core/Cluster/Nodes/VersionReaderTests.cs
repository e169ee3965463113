using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>The versions that a node supplies for the repair of another one.</summary>
public sealed class VersionReaderTests
{
    [Fact]
    public async Task A_pending_patch_is_served_as_its_value_and_never_without_its_base()
    {
        Entry[] versions = [.. Enumerable.Range(1, 3).Select(static i => VersionOf("a", i))];
        Entry orphan = VersionOf("b", 4);
        await using var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        await store.AppendAsync(1, new Batch(LogPosition.Zero, [versions[0]], default));
        await store.ApplyAsync(versions[0].Version);
        LoggedEntry[] patches =
        [
            Patch(versions[0], versions[1]),
            Patch(versions[1], versions[2]),
            Patch(versions[0], orphan),
        ];
        await store.AppendAsync(1, new Batch(versions[0].Version, [.. patches], default));
        Node node = new NodeBuilder(store, new FakePair()).Build();

        Entry?[] found = await node.Calls.Peer.ReadVersionsAsync([
            .. versions.Append(orphan).Select(static entry => new KeyVersion(entry.Key, entry.Version)),
        ]);

        Assert.Equal(versions.Append(null), found);
    }

    private static Entry VersionOf(string key, int sequence) =>
        new(key, new byte[1000 + sequence], Format: default, new LogPosition(1, sequence));

    private static LoggedEntry Patch(Entry former, Entry next) =>
        LoggedEntry.Replacing(KeyState.Of(former), next).AsReceived();
}
