using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Redis.Types;

/// <summary>
/// Caches the trees of a batch, with their loaded pages, for its next commands. Otherwise fifty pushes would parse the
/// same pages fifty times. A cached tree is valid only while its key has the very array that the tree was read from or
/// saved as. So a command that is rolled back, or that does not save its changes, leaves nothing behind.
/// </summary>
internal static class TreeCache
{
    /// <summary>Returns the trees in the current value of a key.</summary>
    public static RootPage[] Read(KeySpace keys, string key, byte[] value, int treeCount)
    {
        if (
            keys.Parsed.GetValueOrDefault(key) is RootPage[] cached
            && cached[0].CachedEncoding == value
            && cached[^1].CachedEncoding == value
        )
        {
            return cached;
        }

        RootPage[] roots = CollectionValues.ReadTrees(treeCount, value, isForQuery: !keys.IsForBatch);
        Cache(keys, key, value, roots);
        return roots;
    }

    /// <summary>Stores the root pages of trees as the value of a key.</summary>
    public static void Put(
        KeySpace keys,
        string key,
        RootPage[] roots,
        ValueFormat format = default,
        DateTimeOffset? expiresAt = null
    )
    {
        var writer = new PageWriter();
        foreach (RootPage root in roots)
        {
            root.Write(writer);
        }

        byte[] value = writer.Finish();
        keys.Put(key, value, format, expiresAt);
        Cache(keys, key, value, roots);
    }

    private static void Cache(KeySpace keys, string key, byte[] value, RootPage[] roots)
    {
        foreach (RootPage root in roots)
        {
            root.CachedEncoding = value;
        }

        keys.Parsed[key] = roots;
    }
}
