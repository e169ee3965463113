using System.Buffers;
using System.Collections.Concurrent;
using System.Globalization;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Http.Responses;

/// <summary>Headers with the name of the responding node and its cache status. The values are cached.</summary>
internal sealed class NodeHeaders
{
    private const string CacheStatusName = "Cache-Status";

    // More than a cluster has nodes. The values of further nodes are not cached.
    private const int MaxCached = 1024;

    private static readonly ConcurrentDictionary<string, NodeHeaders> Cache = new(StringComparer.Ordinal);

    // Allowed in a token after its first letter (RFC 8941, section 3.3.4).
    private static readonly SearchValues<char> TokenCharacters = SearchValues.Create(
        "!#$%&'*+-.^_`|~:/0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
    );

    private readonly StringValues _name;
    private readonly StringValues[] _cacheStatus; // two per Forwarding: without and with "stored"

    private NodeHeaders(string node)
    {
        // Kestrel throws on other characters.
        string name = HeaderText.IsVisibleAscii(node) ? node : Uri.EscapeDataString(node);
        string cache = Item(name);
        _name = name;

        // RFC 9211, sections 2.1 and 2.2. A key has one response, so "uri-miss" is more exact than "miss".
        string[] states = ["hit", "fwd=uri-miss", "fwd=stale", "fwd=request"];
        _cacheStatus =
        [
            .. states.SelectMany(state => new StringValues[] { $"{cache}; {state}", $"{cache}; {state}; stored" }),
        ];
    }

    /// <summary>Sets the node name, unless it is unknown.</summary>
    public static void Set(IHeaderDictionary headers, string? node)
    {
        if (!string.IsNullOrEmpty(node))
        {
            headers[KnownHeaders.NodeName] = Of(node)._name;
        }
    }

    /// <summary>Sets the node name, the cache status, the age and the remaining time to live.</summary>
    public static void Set(IHeaderDictionary headers, in ReadResult read)
    {
        NodeHeaders values = Of(read.Node);
        headers[KnownHeaders.NodeName] = values._name;
        headers[CacheStatusName] = values._cacheStatus[((int)read.Forwarding * 2) + (read.IsStored ? 1 : 0)];
        if (read.Age != TimeSpan.MaxValue)
        {
            headers.Age = (read.Age.Ticks / TimeSpan.TicksPerSecond).ToString(CultureInfo.InvariantCulture);
        }

        if (read.RemainingTimeToLive is { } timeToLive)
        {
            headers[KnownHeaders.ExpiresIn] = WholeSeconds(timeToLive).ToString(CultureInfo.InvariantCulture);
        }
    }

    // Rounds up. The value may have expired since it was read.
    private static long WholeSeconds(TimeSpan timeToLive) =>
        Math.Max(
            0,
            (timeToLive.Ticks / TimeSpan.TicksPerSecond) + (timeToLive.Ticks % TimeSpan.TicksPerSecond > 0 ? 1 : 0)
        );

    private static NodeHeaders Of(string node)
    {
        if (!Cache.TryGetValue(node, out NodeHeaders? values))
        {
            values = new NodeHeaders(node);
            if (Cache.Count < MaxCached)
            {
                Cache[node] = values;
            }
        }

        return values;
    }

    // Returns a token if possible, otherwise a quoted string (RFC 8941, sections 3.3.3 and 3.3.4).
    private static string Item(string name) =>
        name.Length > 0 && char.IsAsciiLetter(name[0]) && !name.AsSpan().ContainsAnyExcept(TokenCharacters)
            ? name
            : $"\"{name.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal)}\"";
}
