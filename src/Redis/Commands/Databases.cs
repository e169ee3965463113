using System.Globalization;
using System.Text;
using System.Text.Unicode;
using System.Web;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>
/// Maps the keys of the databases 0 to 15 to stored keys, and back. A key of database 0 is stored as it is, so that
/// HTTP clients share it; one of database N as <c>redis/N/KEY</c>. Other keys are percent-encoded below
/// <c>redis/N/%/</c>: those that are no valid keys of the store, and those with a reserved beginning. So no database
/// can name a key of another one, and an access token for <c>redis/N/</c> owns all of database N.
/// </summary>
internal static class Databases
{
    public const int Count = DatabasePrefixes.Count;

    /// <summary>The prefix of all stored keys that differ from the client's.</summary>
    public const string Reserved = DatabasePrefixes.Reserved;

    private const string EncodedMarker = "%/";
    private const string AfterOtherDatabases = Reserved + ":"; // the colon follows the digits

    /// <summary>Returns the prefix of the keys that are not encoded.</summary>
    public static string PrefixOf(int database) => DatabasePrefixes.PrefixOf(database);

    /// <summary>Returns the prefix of the encoded keys.</summary>
    public static string EncodedPrefixOf(int database) => $"{Reserved}{database}/{EncodedMarker}";

    /// <summary>Returns whether keys that begin with this text are encoded, although they may be valid.</summary>
    public static bool IsReserved(int database, string start) =>
        start.StartsWith(database == 0 ? Reserved : EncodedMarker, StringComparison.Ordinal);

    /// <summary>
    /// Returns the stored key after which a scan goes on. The keys of the other databases lie among those of database
    /// 0, so its scan jumps past them.
    /// </summary>
    public static string? SkipOtherDatabases(int? database, string? lastKey) =>
        database == 0 && lastKey is not null && DatabasePrefixes.Of(lastKey) > 0 ? AfterOtherDatabases : lastKey;

    /// <summary>Reads the number of a database. Returns the error, or null.</summary>
    public static string? Parse(byte[] argument, out int database)
    {
        bool isNumber = Numbers.TryParse(argument, out long number);
        database = (int)number;
        if (!isNumber)
        {
            return Errors.NotAnInteger;
        }

        return number is < 0 or >= Count ? Errors.DatabaseOutOfRange : null;
    }

    /// <summary>
    /// Returns the stored key; <see langword="null"/> if it would be longer than <see cref="KeyRules.MaxBytes"/>.
    /// </summary>
    public static string? ToStored(int database, ReadOnlySpan<byte> key)
    {
        if (key.Length + PrefixOf(database).Length > KeyRules.MaxBytes)
        {
            return null;
        }

        if (!key.IsEmpty && !key.Contains((byte)0) && Utf8.IsValid(key))
        {
            string text = Encoding.UTF8.GetString(key);
            if (!IsReserved(database, text))
            {
                return PrefixOf(database) + text;
            }
        }

        var stored = new StringBuilder(EncodedPrefixOf(database));
        foreach (byte next in key)
        {
            if (next is > (byte)' ' and <= (byte)'~' and not (byte)'%')
            {
                stored.Append((char)next);
            }
            else
            {
                stored.Append(CultureInfo.InvariantCulture, $"%{next:X2}");
            }
        }

        return stored.Length > KeyRules.MaxBytes ? null : stored.ToString();
    }

    /// <summary>
    /// Returns the key that clients of a database know; <see langword="null"/> if the stored key is none of that
    /// database.
    /// </summary>
    public static byte[]? FromStored(int database, string stored)
    {
        string plainPrefix = PrefixOf(database);
        if (!stored.StartsWith(plainPrefix, StringComparison.Ordinal))
        {
            return null;
        }

        // The decoder for URLs would turn a plus sign into a blank.
        string encodedPrefix = EncodedPrefixOf(database);
        byte[] key = stored.StartsWith(encodedPrefix, StringComparison.Ordinal)
            ? HttpUtility.UrlDecodeToBytes(stored[encodedPrefix.Length..].Replace("+", "%2B"))
            : Encoding.UTF8.GetBytes(stored[plainPrefix.Length..]);

        // HTTP clients can store any key below these prefixes.
        return ToStored(database, key) == stored ? key : null;
    }

    /// <summary>
    /// Returns the key that the clients of its database know; <see langword="null"/> if no database has the stored key.
    /// </summary>
    public static byte[]? FromStored(string stored)
    {
        if (!stored.StartsWith(Reserved, StringComparison.Ordinal))
        {
            return Encoding.UTF8.GetBytes(stored);
        }

        int database = DatabasePrefixes.Of(stored);
        return database < 0 ? null : FromStored(database, stored);
    }
}
