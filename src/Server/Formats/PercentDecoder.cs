using System.Buffers.Text;
using System.Text;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;

namespace Diststore.Server.Formats;

/// <summary>
/// Decodes percent-encoded text (RFC 3986, section 2.1). Removes only one level of encoding, so <c>%252F</c> becomes
/// <c>%2F</c>. Malformed text is an error.
/// </summary>
public static class PercentDecoder
{
    // A byte takes at most three characters, as in %2F.
    private const int MaxEncodedLength = 3 * KeyRules.MaxBytes;
    private const int MaxStackBytes = 1024;

    /// <summary>Decodes in place. Returns the decoded length, or -1 if a <c>%</c> lacks its two hex digits.</summary>
    public static int DecodeInPlace(Span<byte> text, bool plusIsSpace)
    {
        int written = 0;
        for (int readIndex = 0; readIndex < text.Length; readIndex++)
        {
            byte value = text[readIndex];
            if (value == '%')
            {
                if (readIndex + 2 >= text.Length)
                {
                    return -1;
                }

                // TryParse also succeeds if only the first character is a hex digit.
                if (!Utf8Parser.TryParse(text.Slice(readIndex + 1, 2), out value, out int digits, 'X') || digits != 2)
                {
                    return -1;
                }

                readIndex += 2;
            }
            else if (value == '+' && plusIsSpace)
            {
                value = (byte)' ';
            }

            text[written++] = value;
        }

        return written;
    }

    /// <summary>
    /// Decodes a key or a parameter. The result must be UTF-8 without NUL, and have at most
    /// <see cref="KeyRules.MaxBytes"/> bytes. An empty result is valid.
    /// </summary>
    /// <param name="text">A part of the request target.</param>
    /// <param name="plusIsSpace">True if <c>+</c> stands for a space, as in queries.</param>
    /// <param name="partName">The name of the part in error messages, like "the key".</param>
    /// <param name="value">The decoded text.</param>
    /// <param name="problem">The error message, or null.</param>
    public static bool TryDecode(
        ReadOnlySpan<char> text,
        bool plusIsSpace,
        string partName,
        out string value,
        out string? problem
    )
    {
        value = "";
        if (text.Length > MaxEncodedLength)
        {
            problem = TooLong(partName);
            return false;
        }

        if (text.Length <= KeyRules.MaxBytes && IsLiteral(text, plusIsSpace))
        {
            value = new string(text);
            problem = null;
            return true;
        }

        // The conversion loses nothing: Kestrel passes only ASCII, so the text has no unpaired surrogate.
        int encodedLength = Encoding.UTF8.GetByteCount(text);
        Span<byte> bytes = encodedLength <= MaxStackBytes ? stackalloc byte[MaxStackBytes] : new byte[encodedLength];
        Encoding.UTF8.GetBytes(text, bytes);
        int length = DecodeInPlace(bytes[..encodedLength], plusIsSpace);
        if (length < 0)
        {
            problem = $"{partName} has an invalid percent-encoding: each % must be followed by two hexadecimal digits";
            return false;
        }

        problem = FindProblem(bytes[..length], partName);
        if (problem is not null)
        {
            return false;
        }

        value = Encoding.UTF8.GetString(bytes[..length]);
        return true;
    }

    // Returns true if the text needs no decoding and is ASCII without NUL.
    private static bool IsLiteral(ReadOnlySpan<char> text, bool plusIsSpace)
    {
        bool hasEncodedSpace = plusIsSpace && text.Contains('+');
        return !hasEncodedSpace && Ascii.IsValid(text) && !text.ContainsAny('%', '\0');
    }

    private static string? FindProblem(ReadOnlySpan<byte> decoded, string partName)
    {
        if (decoded.Length > KeyRules.MaxBytes)
        {
            return TooLong(partName);
        }

        if (decoded.Contains((byte)0))
        {
            return $"{partName} contains NUL";
        }

        return Utf8.IsValid(decoded) ? null : $"{partName} is not valid UTF-8";
    }

    private static string TooLong(string partName) => $"{partName} is longer than {KeyRules.MaxBytes} bytes of UTF-8";
}
