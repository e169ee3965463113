using System.Globalization;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// The media type of a <em>paged</em> key: the root of a Redis collection whose elements are in pages. The media type
/// names the collection's tree, so any write that replaces the key sees which pages it drops. Only Redis commands may
/// write such a media type. A forged root could read or free the pages of another key.
/// </summary>
public static class PagedValues
{
    /// <summary>The beginning of the media type of each collection. The name of its type follows.</summary>
    public const string Prefix = "application/vnd.diststore.";

    private const string TreeParameter = "; tree=";

    /// <summary>Returns the media type of a root, such as <c>...list; length=9000; tree=3.1f.1</c>.</summary>
    public static string MediaTypeOf(string typeName, long length, string treeId) =>
        string.Create(CultureInfo.InvariantCulture, $"{Prefix}{typeName}; length={length}{TreeParameter}{treeId}");

    /// <summary>Returns the id of the tree that a media type names; null if the key is not paged.</summary>
    public static string? TreeOf(string? mediaType)
    {
        if (mediaType is null || !mediaType.StartsWith(Prefix, StringComparison.Ordinal))
        {
            return null;
        }

        int at = mediaType.IndexOf(TreeParameter, StringComparison.Ordinal);
        return at < 0 ? null : mediaType[(at + TreeParameter.Length)..];
    }
}
