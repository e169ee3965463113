namespace Diststore.Redis.Types;

/// <summary>The root page of a tree, with the fields that concern the whole tree.</summary>
internal sealed class RootPage
{
    // Far more than any tree needs: each level multiplies the number of pages.
    private const int MaxHeight = 64;

    public Page Page { get; set; } = Page.Of(items: []);

    /// <summary>The highest number that a page of the tree has had. Numbers are never used again.</summary>
    public long LastNumber { get; set; }

    /// <summary>The seed for the hash codes of fields (<see cref="HashSeeds"/>); 0 if the tree has none.</summary>
    public long HashSeed { get; set; }

    /// <summary>The array that this tree was read from or saved as; null after a change.</summary>
    public byte[]? CachedEncoding { get; set; }

    /// <exception cref="FormatException">The bytes are malformed.</exception>
    public static RootPage Read(PageReader reader)
    {
        var root = new RootPage { LastNumber = reader.ReadVarint(), HashSeed = reader.ReadVarint() };
        long height = reader.ReadVarint();
        root.Page = height <= MaxHeight ? new Page((int)height) : throw new FormatException("the tree is too high");
        root.Page.Load(reader);
        return root;
    }

    public void Write(PageWriter writer)
    {
        writer.WriteVarint(LastNumber);
        writer.WriteVarint(HashSeed);
        writer.WriteVarint(Page.Height);
        Page.Write(writer);
    }
}
