using System.Collections.Concurrent;
using Diststore.Core.Concurrency;

namespace Diststore.Server.Calls;

/// <summary>
/// The writes that may still take effect, although their clients no longer wait. The next writes of the same
/// <em>client group</em> wait for them, because they could be overwritten otherwise. A group is any object that stands
/// for one access token at one IP address, or for its writes of one key. Thread-safe.
/// </summary>
public sealed class AbandonedWrites
{
    // Has only the groups with such a write.
    private readonly ConcurrentDictionary<object, Task> _settling = new();

    /// <summary>Completes when no abandoned write of the group can take effect any more.</summary>
    public Task Of(object group) => _settling.GetValueOrDefault(group, Task.CompletedTask);

    /// <summary>Adds a write. <paramref name="settled"/> ends when it has taken effect, or never will.</summary>
    public void Add(object group, Task settled) =>
        _ = RemoveWhenSettledAsync(
            group,
            _settling.AddOrUpdate(group, settled, (_, before) => Task.WhenAll(before, settled))
        );

    private async Task RemoveWhenSettledAsync(object group, Task settled)
    {
        await settled.IgnoreFailure(); // the write's own request reports an exception
        _settling.TryRemove(KeyValuePair.Create(group, settled));
    }
}
