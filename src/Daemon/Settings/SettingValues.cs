using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Diststore.Core.Nodes;

namespace Diststore.Settings;

/// <summary>Parses setting values. Each method passes a valid value on and returns whether it was valid.</summary>
public static class SettingValues
{
    /// <summary>Describes a port.</summary>
    public const string PortWords = "a port from 1 to 65535";

    /// <summary>Describes a size. A range follows.</summary>
    public const string BytesWords = "a size in bytes, KiB, MiB or GiB, ";

    /// <summary>Describes a time span. A range follows.</summary>
    public const string SpanWords = "a time as hh:mm:ss or d.hh:mm:ss, ";

    /// <summary>Describes a name.</summary>
    public static readonly string NameWords = NodeNames.Format;

    /// <summary>Returns <see langword="true"/>, so that an assignment can be part of a condition.</summary>
    public static bool Do(object? assigned)
    {
        _ = assigned;
        return true;
    }

    /// <summary>Returns whether this is a valid name.</summary>
    public static bool IsName(string value) => NodeNames.IsValid(value);

    /// <summary>Returns whether this is host:port.</summary>
    public static bool IsHostAndPort(string value)
    {
        ArgumentNullException.ThrowIfNull(value);
        return value.LastIndexOf(':') is > 0 and int colon && TakePort(value[(colon + 1)..], static _ => { });
    }

    /// <summary>Parses an IPv4 address.</summary>
    public static bool TakeIPv4(string value, Action<IPAddress> take)
    {
        // The parser also accepts "1" and "1.2", which are most likely mistakes.
        bool good = IPAddress.TryParse(value, out IPAddress? address) && address.AddressFamily == AddressFamily.InterNetwork
            && value.Count(static c => c == '.') == 3;
        return Take(good, address!, take);
    }

    /// <summary>Parses a port.</summary>
    public static bool TakePort(string value, Action<int> take) => TakeInt(value, 1, IPEndPoint.MaxPort, take);

    /// <summary>Parses an integer.</summary>
    public static bool TakeInt(string value, int min, int max, Action<int> take) =>
        Take(int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out int number) && number >= min && number <= max, number, take);

    /// <summary>Parses true or false.</summary>
    public static bool TakeBool(string value, Action<bool> take) => Take(bool.TryParse(value, out bool flag), flag, take);

    /// <summary>Parses a name of an enumeration, in any case. Unlike Enum.TryParse it rejects numbers.</summary>
    public static bool TakeWord<T>(string value, Action<T> take)
        where T : struct, Enum
    {
        ArgumentNullException.ThrowIfNull(value);
        foreach (T word in Enum.GetValues<T>())
        {
            if (value.Equals(word.ToString(), StringComparison.OrdinalIgnoreCase))
            {
                return Take(true, word, take);
            }
        }

        return false;
    }

    /// <summary>Parses a time span. A colon is required, because a bare "5" would mean five days.</summary>
    public static bool TakeSpan(string value, TimeSpan min, TimeSpan max, Action<TimeSpan> take)
    {
        ArgumentNullException.ThrowIfNull(value);
        bool isSpan = TimeSpan.TryParse(value, CultureInfo.InvariantCulture, out TimeSpan span) && value.Contains(':', StringComparison.Ordinal);
        return Take(isSpan && span >= min && span <= max, span, take);
    }

    /// <summary>Parses a size in bytes, KiB, MiB or GiB.</summary>
    public static bool TakeBytes(string value, long min, long max, Action<long> take)
    {
        ArgumentNullException.ThrowIfNull(value);
        (string digits, int shift) = value switch
        {
            _ when value.EndsWith("KiB", StringComparison.OrdinalIgnoreCase) => (value[..^3], 10),
            _ when value.EndsWith("MiB", StringComparison.OrdinalIgnoreCase) => (value[..^3], 20),
            _ when value.EndsWith("GiB", StringComparison.OrdinalIgnoreCase) => (value[..^3], 30),
            _ => (value, 0),
        };
        bool good = long.TryParse(digits.Trim(), NumberStyles.None, CultureInfo.InvariantCulture, out long number)
            && number <= max >> shift && number << shift >= min;
        return Take(good, number << shift, take);
    }

    /// <summary>Parses bearer tokens. An empty list is invalid, because it would leave the API open.</summary>
    public static bool TakeTokens(string value, Action<string[]> take)
    {
        ArgumentNullException.ThrowIfNull(value);
        string[] tokens = value.Split(',', StringSplitOptions.TrimEntries);
        return Take(tokens.All(static token => token.Length > 0 && token.All(static c => c is > ' ' and < (char)127)), tokens, take);
    }

    private static bool Take<T>(bool good, T value, Action<T> take)
    {
        if (good)
        {
            take(value);
        }

        return good;
    }
}
