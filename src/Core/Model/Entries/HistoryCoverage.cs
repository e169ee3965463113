using System.Globalization;
using System.Text;

namespace Diststore.Core.Model.Entries;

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
    public byte[] ChangeTo(PrefixSet keys, long now) =>
        Encoding.UTF8.GetBytes(string.Concat(keys.Prefixes.Select(prefix => $"{SinceOf(prefix) ?? now} {prefix}\0")));
}
