using System.Text;

namespace Diststore.Core.Model.Entries;

/// <summary>The rules for keys: 1 to 8,192 bytes of UTF-8, without NUL.</summary>
public static class KeyRules
{
    /// <summary>The maximum length of a key, in bytes of UTF-8.</summary>
    public const int MaxBytes = 8 << 10;

    /// <summary>
    /// The total length of keys, in characters, at which a step of background work ends. A limit on their number is not
    /// enough, because a thousand long keys would delay the writes of clients.
    /// </summary>
    public const int MaxCharactersPerStep = 512 << 10;

    /// <summary>Returns an error message for the caller, or <see langword="null"/> if the key is valid.</summary>
    public static string? FindError(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        if (key.Length == 0)
        {
            return "the key is empty";
        }

        if (key.Contains('\0'))
        {
            return "the key contains NUL";
        }

        if (!HasOnlyPairedSurrogates(key))
        {
            return "the key is not valid UTF-8";
        }

        // A UTF-16 unit takes at most three bytes of UTF-8, so the bytes of short keys need not be counted.
        bool mayBeTooLong = key.Length * 3 > MaxBytes;
        if (mayBeTooLong && Encoding.UTF8.GetByteCount(key) > MaxBytes)
        {
            return $"the key is longer than {MaxBytes} bytes of UTF-8";
        }

        return null;
    }

    private static bool HasOnlyPairedSurrogates(string key)
    {
        for (int i = 0; i < key.Length; i++)
        {
            if (char.IsSurrogatePair(key, i))
            {
                i++; // skips the second half of the pair
            }
            else if (char.IsSurrogate(key[i]))
            {
                return false;
            }
        }

        return true;
    }
}
