using System.Globalization;
using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>The type and the number of elements of a Redis collection.</summary>
internal sealed record CollectionInfo(string Type, long Length)
{
    private const string TypePrefix = "application/vnd.diststore.";

    /// <summary>Reads them from the media type. Returns null for any other entry.</summary>
    public static CollectionInfo? Of(EntryInfo info) =>
        info.ContentType.Split(["; length=", ";"], StringSplitOptions.None) is [var type, var length, ..]
        && type.StartsWith(TypePrefix, StringComparison.Ordinal)
        && type[TypePrefix.Length..] is "hash" or "list" or "set" or "zset" or "stream"
            ? new CollectionInfo(type[TypePrefix.Length..], long.Parse(length, CultureInfo.InvariantCulture))
            : null;
}
