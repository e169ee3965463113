using System.IO.Hashing;
using System.Text;
using System.Text.Unicode;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>A key of a Redis database.</summary>
internal sealed record KeyName(int Database, byte[] Bytes)
{
    private const int ShownCharacters = 200;

    /// <summary>A short stand-in for the database and the name.</summary>
    public UInt128 Hash => XxHash128.HashToUInt128(Bytes, seed: Database);

    /// <summary>Returns the key by which HTTP clients of a node find this one (docs/reference/redis.md).</summary>
    public string ToStored()
    {
        string prefix = $"{DatabaseOption.Reserved}{Database}/";
        string text = Encoding.UTF8.GetString(Bytes);
        bool isReserved = text.StartsWith(Database == 0 ? DatabaseOption.Reserved : "%/", StringComparison.Ordinal);
        if (text == "" || text.Contains('\0') || !Utf8.IsValid(Bytes) || isReserved)
        {
            return $"{prefix}%/{string.Concat(Bytes.Select(Encode))}";
        }

        return Database == 0 ? text : prefix + text;

        static string Encode(byte value) =>
            (char)value is > ' ' and <= '~' and not '%' ? $"{(char)value}" : $"%{value:X2}";
    }

    /// <summary>Returns the key for a message.</summary>
    public override string ToString() => $"database {Database}: {EscapedText.Of(Bytes, ShownCharacters)}";
}
