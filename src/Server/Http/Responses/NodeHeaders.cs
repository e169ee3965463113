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
        string cacheName = ToTokenOrString(name);
        _name = name;

        // RFC 9211, sections 2.1 and 2.2. A key has one response, so "uri-miss" is more exact than "miss".
        // The states are in the order of the enum Forwarding.
        string[] states = ["hit", "fwd=uri-miss", "fwd=stale", "fwd=request"];
        _cacheStatus =
        [
            .. states.SelectMany(state =>
                new StringValues[] { $"{cacheName}; {state}", $"{cacheName}; {state}; stored" }
            ),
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
        int statusIndex = ((int)read.Forwarding * 2) + (read.IsStored ? 1 : 0);
        headers[CacheStatusName] = values._cacheStatus[statusIndex];
        if (read.Age != TimeSpan.MaxValue)
        {
            headers.Age = (read.Age.Ticks / TimeSpan.TicksPerSecond).ToString(CultureInfo.InvariantCulture);
        }

        if (read.RemainingTimeToLive is { } timeToLive)
        {
            headers[KnownHeaders.ExpiresIn] = CeilingSeconds(timeToLive).ToString(CultureInfo.InvariantCulture);
        }
    }

    private static long CeilingSeconds(TimeSpan timeToLive)
    {
        // The value may have expired since it was read.
        if (timeToLive <= TimeSpan.Zero)
        {
            return 0;
        }

        long seconds = Math.DivRem(timeToLive.Ticks, TimeSpan.TicksPerSecond, out long remainder);
        return remainder > 0 ? seconds + 1 : seconds;
    }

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
    private static string ToTokenOrString(string name)
    {
        bool startsWithLetter = name.Length > 0 && char.IsAsciiLetter(name[0]);
        if (startsWithLetter && !name.AsSpan().ContainsAnyExcept(TokenCharacters))
        {
            return name;
        }

        string escaped = name.Replace("\\", "\\\\", StringComparison.Ordinal)
            .Replace("\"", "\\\"", StringComparison.Ordinal);
        return $"\"{escaped}\"";
    }
}
