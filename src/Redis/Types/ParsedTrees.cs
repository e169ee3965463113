using Diststore.Core.Model.Entries;

namespace Diststore.Redis.Types;

/// <summary>
/// Keeps the trees of a batch, with their loaded pages, for its next commands. Otherwise fifty pushes would parse the
/// same pages fifty times. A kept tree counts only while its key has the very array that the tree was read from or
/// saved as. So a command that is undone, or that does not save its changes, leaves nothing behind.
/// </summary>
internal static class ParsedTrees
{
    /// <summary>Returns the trees in the current value of a key.</summary>
    public static TopPage[] Read(KeySpace keys, string key, byte[] value, Func<byte[], TopPage[]> parse)
    {
        if (
            keys.Parsed.GetValueOrDefault(key) is TopPage[] kept
            && Array.TrueForAll(kept, top => top.StoredAs == value)
        )
        {
            return kept;
        }

        TopPage[] tops = parse(value);
        Keep(keys, key, value, tops);
        return tops;
    }

    /// <summary>Stores the top pages of trees as the value of a key.</summary>
    public static void Put(
        KeySpace keys,
        string key,
        TopPage[] tops,
        ValueFormat format = default,
        DateTimeOffset? expiresAt = null
    )
    {
        var writer = new PageWriter();
        foreach (TopPage top in tops)
        {
            top.Write(writer);
        }

        byte[] value = writer.Finish();
        keys.Put(key, value, format, expiresAt);
        Keep(keys, key, value, tops);
    }

    private static void Keep(KeySpace keys, string key, byte[] value, TopPage[] tops)
    {
        foreach (TopPage top in tops)
        {
            top.StoredAs = value;
        }

        keys.Parsed[key] = tops;
    }
}
