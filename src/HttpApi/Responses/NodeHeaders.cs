using System.Buffers;
using System.Collections.Concurrent;
using System.Globalization;
using Diststore.Core.Model.Reads;
using Diststore.Server.Formats;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Responses;

/// <summary>
/// Sets the headers that say which node responded, and whether it answered from its own data (<c>Cache-Status</c>, RFC
/// 9211). An instance holds the ready-made header values of one node, so that a response need not build them.
/// </summary>
internal sealed class NodeHeaders
{
    private const string CacheStatusName = "Cache-Status";

    // The maximum size of InstancesByNode; far above the number of nodes in a cluster. For any further node, the header
    // values are built anew for each response.
    private const int MaxInstances = 1024;

    private static readonly ConcurrentDictionary<string, NodeHeaders> InstancesByNode = new();

    // The characters that a name may have without quotes, after its first letter ("token" in RFC 8941, section 3.3.4).
    private static readonly SearchValues<char> UnquotedCharacters = SearchValues.Create(
        "!#$%&'*+-.^_`|~:/0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
    );

    private readonly StringValues _name;

    // Two values of Cache-Status for each member of the enum Forwarding: without "stored", and with it. "stored" means
    // that the node has cached the entry.
    private readonly StringValues[] _cacheStatus;

    private NodeHeaders(string node)
    {
        // Kestrel throws if a header value has characters other than visible ASCII, so such a name is percent-encoded.
        string name = HeaderText.IsVisibleAscii(node) ? node : Uri.EscapeDataString(node);
        string cacheName = QuoteIfNeeded(name);
        _name = name;

        // The states of RFC 9211, sections 2.1 and 2.2, in the order of the enum Forwarding. "uri-miss" says that the
        // node had nothing for the key. The RFC prefers "uri-miss" to the less specific "miss".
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

    /// <summary>Sets the names of the nodes, the cache status, the age and the remaining time to live.</summary>
    public static void Set(IHeaderDictionary headers, in ReadResult read)
    {
        NodeHeaders values = Of(read.Node);
        headers[KnownHeaders.NodeName] = values._name;
        int statusIndex = ((int)read.ForwardReason * 2) + (read.IsStored ? 1 : 0);
        headers[CacheStatusName] = values._cacheStatus[statusIndex];
        if (read.FetchedFrom is { } holder)
        {
            headers[KnownHeaders.FetchedFrom] = Of(holder)._name;
        }

        // TimeSpan.MaxValue stands for an unknown age.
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
        long ticks = Math.Max(0, timeToLive.Ticks);
        return (ticks + TimeSpan.TicksPerSecond - 1) / TimeSpan.TicksPerSecond;
    }

    private static NodeHeaders Of(string node)
    {
        if (!InstancesByNode.TryGetValue(node, out NodeHeaders? values))
        {
            values = new NodeHeaders(node);
            if (InstancesByNode.Count < MaxInstances)
            {
                InstancesByNode[node] = values;
            }
        }

        return values;
    }

    // Returns the name unchanged if Cache-Status allows it without quotes. Otherwise returns a quoted string (RFC 8941,
    // sections 3.3.3 and 3.3.4).
    private static string QuoteIfNeeded(string name)
    {
        bool startsWithLetter = name.Length > 0 && char.IsAsciiLetter(name[0]);
        if (startsWithLetter && !name.AsSpan().ContainsAnyExcept(UnquotedCharacters))
        {
            return name;
        }

        string escaped = name.Replace("\\", "\\\\").Replace("\"", "\\\"");
        return $"\"{escaped}\"";
    }
}
