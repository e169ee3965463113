using System.Text;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;

namespace Diststore.Redis.Commands;

/// <summary>The keys and channels that a client may use.</summary>
/// <param name="Database">The database that the client has selected.</param>
/// <param name="Rights">The rights of the client's access token.</param>
[GenerateSerializer, Immutable, Alias("redis.keyscope")]
internal sealed record KeyScope([property: Id(0)] int Database, [property: Id(1)] KeyRights Rights)
{
    /// <summary>True if the client may read all keys of its database.</summary>
    public bool HasWholeDatabase => Rights.Readable.Contains(Databases.PrefixOf(Database));

    /// <summary>
    /// Returns the stored prefixes that together cover all allowed keys that can match a pattern, in order. A key is
    /// stored plain or encoded, and each form has its own prefix. The prefixes do not overlap.
    /// </summary>
    public IEnumerable<string> PrefixesOf(ReadOnlySpan<byte> pattern)
    {
        // A stored key may have zeros and bytes beyond ASCII in an encoded form.
        ReadOnlySpan<byte> literal = Glob.PrefixOf(pattern);
        int end = literal.IndexOfAnyExceptInRange((byte)0x01, (byte)0x7F);
        string start = Encoding.ASCII.GetString(end < 0 ? literal : literal[..end]);

        string plain = Databases.PrefixOf(Database) + start;
        string encoded = Databases.EncodedPrefixOf(Database);
        string[] prefixes = [plain, encoded];
        if (Databases.IsReserved(Database, start))
        {
            prefixes = [encoded]; // all keys with this start are encoded
        }
        else if (encoded.StartsWith(plain, StringComparison.Ordinal))
        {
            prefixes = [plain]; // this prefix covers the encoded keys too
        }

        return prefixes.SelectMany(Rights.Readable.Below).Order(KeyOrder.Instance);
    }
}
