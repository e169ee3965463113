using System.Globalization;
using System.Text;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>
/// Says since when each prefix has a history. The primary stores it with the first batch that it records by other
/// prefixes. Without it, a rollback could not tell a key that has not changed from one that was not recorded.
/// </summary>
/// <param name="stored">
/// The value of <see cref="SystemKeys.HistoryCoverage"/>: for each prefix, Unix milliseconds, a space, the prefix and
/// NUL.
/// </param>
public sealed class HistoryCoverage(byte[]? stored)
{
    private readonly Dictionary<string, long> _since = Encoding
        .UTF8.GetString(stored ?? [])
        .Split('\0', StringSplitOptions.RemoveEmptyEntries)
        .Select(static item => item.Split(' ', count: 2))
        .ToDictionary(static parts => parts[1], static parts => long.Parse(parts[0], CultureInfo.InvariantCulture));

    /// <summary>The keys that have a history.</summary>
    public PrefixSet Keys => new(_since.Keys);

    /// <summary>Returns since when all keys with a prefix have a history; null if some have none.</summary>
    public long? SinceOf(string prefix) =>
        _since
            .Where(item => prefix.StartsWith(item.Key, StringComparison.Ordinal))
            .Min(static item => (long?)item.Value);

    /// <summary>Returns the value to store for other prefixes. New ones begin at <paramref name="now"/>.</summary>
    public byte[] ChangeTo(PrefixSet keys, long now) => Encode(keys, prefix => SinceOf(prefix) ?? now);

    /// <summary>Returns the value to store if the changes of some keys before a time have no trace.</summary>
    public byte[] WithGap(IReadOnlyCollection<string> keys, long until) =>
        Encode(Keys, prefix =>
            keys.Any(key => key.StartsWith(prefix, StringComparison.Ordinal))
                ? Math.Max(_since[prefix], until)
                : _since[prefix]
        );

    /// <summary>Returns the value to store if the cluster's time has gone back to <paramref name="now"/>.</summary>
    public byte[] NotAfter(long now) => Encode(Keys, prefix => Math.Min(_since[prefix], now));

    private static byte[] Encode(PrefixSet keys, Func<string, long> since) =>
        Encoding.UTF8.GetBytes(string.Concat(keys.Prefixes.Select(prefix => $"{since(prefix)} {prefix}\0")));
}
