using System.Text;

namespace Diststore.Client;

/// <summary>Validates and encodes keys.</summary>
internal static class Keys
{
    public const int MaxBytes = 8 * 1024;

    // Throws on unpaired surrogates, which have no UTF-8 encoding.
    private static readonly UTF8Encoding StrictUtf8 = new(
        encoderShouldEmitUTF8Identifier: false,
        throwOnInvalidBytes: true
    );

    /// <summary>Throws if a key is invalid.</summary>
    /// <exception cref="ArgumentException">The key is empty, too long or has invalid characters.</exception>
    public static void Check(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        int bytes = CountBytes(key, nameof(key));
        if (bytes is 0 or > MaxBytes)
        {
            throw new ArgumentException(
                $"The key must be 1 to {MaxBytes} bytes of UTF-8, including any prefix redis/N/ of a Redis database, "
                    + $"but has {bytes}.",
                nameof(key)
            );
        }

        CheckNoNul(key, nameof(key));
    }

    /// <summary>Throws if a key prefix has a character that is invalid in a key.</summary>
    public static void CheckPrefix(string prefix)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        _ = CountBytes(prefix, nameof(prefix)); // throws on an unpaired surrogate
        CheckNoNul(prefix, nameof(prefix));
    }

    /// <summary>Encodes a key as one segment of a URL's path.</summary>
    public static string ToSegment(string key)
    {
        Check(key);
        // Proxies would resolve the segments "." and "..", as in a file path. So the dots of these two keys are
        // percent-encoded.
        return key is "." or ".." ? key.Replace(".", "%2E") : Escape(key);
    }

    /// <summary>Percent-encodes all but unreserved characters (RFC 3986, section 2.3).</summary>
    public static string Escape(string text)
    {
        _ = StrictUtf8.GetByteCount(text); // throws on an unpaired surrogate, which Uri would replace
        return Uri.EscapeDataString(text);
    }

    private static int CountBytes(string text, string parameterName)
    {
        try
        {
            return StrictUtf8.GetByteCount(text);
        }
        catch (EncoderFallbackException e)
        {
            throw new ArgumentException("The text contains an unpaired surrogate.", parameterName, e);
        }
    }

    private static void CheckNoNul(string text, string parameterName)
    {
        if (text.Contains('\0'))
        {
            throw new ArgumentException("The text must not contain NUL.", parameterName);
        }
    }
}
