using Diststore.Extensions.Tests.Caching;
using Diststore.Testing;
using Microsoft.Extensions.Caching.Hybrid;

namespace Diststore.Extensions.Tests.Hybrid;

/// <summary>No caller gets a value from before a removal that had ended when it called, with many callers and removals at once.</summary>
public sealed class RemovalTests
{
    private const int Removals = 300;
    private const int Readers = 4;

    [Theory, InlineData(false, false), InlineData(true, false), InlineData(false, true)]
    public async Task Callers_see_removals_of_their_process(bool byTag, bool mustReplace)
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        await using CacheHost host = HybridHosts.Start(node), otherHost = HybridHosts.Start(node);
        HybridCache cache = host.Get<HybridCache>(), other = otherHost.Get<HybridCache>();
        int source = 0, removed = 0, hits = 0;
        using var done = new CancellationTokenSource();

        async Task ReadAsync(HybridCache from, bool isChecked, HybridCacheEntryFlags flags)
        {
            while (!done.IsCancellationRequested)
            {
                int atLeast = Volatile.Read(ref removed);
                bool isMade = false;
                int value = await from.GetOrCreateAsync(
                    "key",
                    async _ =>
                    {
                        isMade = true;
                        int read = Volatile.Read(ref source);
                        await Task.Yield();
                        return read;
                    },
                    new() { Flags = flags },
                    ["tag"]);
                Assert.True(!isChecked || value >= atLeast, $"The value is {value}, but {atLeast} was there before the call.");
                Interlocked.Add(ref hits, isMade ? 0 : 1);
            }
        }

        HybridCacheEntryFlags refresh = HybridCacheEntryFlags.DisableLocalCacheRead | HybridCacheEntryFlags.DisableDistributedCacheRead;
        Task[] readers =
        [
            .. Enumerable.Range(0, Readers).Select(_ => Task.Run(() => ReadAsync(cache, isChecked: true, HybridCacheEntryFlags.None))),
            Task.Run(() => ReadAsync(other, isChecked: false, mustReplace ? refresh : HybridCacheEntryFlags.None)),
        ];
        for (int i = 1; i <= Removals; i++)
        {
            Volatile.Write(ref source, i);
            await (byTag ? cache.RemoveByTagAsync("tag") : cache.RemoveAsync("key"));
            Volatile.Write(ref removed, i);
        }

        await done.CancelAsync();
        await Task.WhenAll(readers);
        Assert.True(hits > 0);

        // Other processes see the last removal, too.
        await Eventually.TrueAsync(async () => await other.GetOrCreateAsync("key", _ => ValueTask.FromResult(source), tags: ["tag"]) == Removals);
    }
}
