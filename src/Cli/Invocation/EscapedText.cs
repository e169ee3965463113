using System.Buffers;
using System.Text;

namespace Diststore.Cli.Invocation;

/// <summary>
/// Escapes control characters, backslashes and invalid UTF-8, so that a key or value fits on one line. The shell's
/// <c>printf %b</c> restores the original bytes.
/// </summary>
internal static class EscapedText
{
    /// <summary>The maximum number of characters of a value in a table.</summary>
    public const int ShownCharacters = 60;

    private const int MaxNamed = 20;

    /// <summary>Lists the first few of some keys or files, for a message.</summary>
    public static string OfSome(IReadOnlyCollection<string> names)
    {
        string first = string.Join(", ", names.Order(StringComparer.Ordinal).Take(MaxNamed).Select(Of));
        return names.Count > MaxNamed ? $"{first} and {names.Count - MaxNamed} more" : first;
    }

    public static string Of(string text)
    {
        bool needsEscaping = text.Any(static c => IsControl(c) || c == '\\');
        return needsEscaping ? Of(Encoding.UTF8.GetBytes(text)) : text;
    }

    /// <summary>Escapes only the characters that could control a terminal. Line feeds and tabs stay.</summary>
    public static string ForTerminal(string text)
    {
        var shown = new StringBuilder(text.Length);
        foreach (char character in text)
        {
            if (IsControl(character) && character is not ('\n' or '\t'))
            {
                shown.Append(Of(character.ToString()));
            }
            else
            {
                shown.Append(character);
            }
        }

        return shown.ToString();
    }

    /// <summary>Escapes a value, or only its beginning.</summary>
    /// <param name="bytes">The value.</param>
    /// <param name="maxCharacters">The maximum number of characters. An ellipsis replaces the rest.</param>
    public static string Of(ReadOnlySpan<byte> bytes, int maxCharacters = int.MaxValue)
    {
        var line = new StringBuilder();
        for (int characters = 0; !bytes.IsEmpty; characters++)
        {
            if (characters == maxCharacters)
            {
                return line.Append('…').ToString();
            }

            bool isText = Rune.DecodeFromUtf8(bytes, out Rune rune, out int length) == OperationStatus.Done;
            if (isText && !IsControl(rune.Value) && rune.Value != '\\')
            {
                line.Append(rune);
            }
            else
            {
                foreach (byte value in bytes[..length])
                {
                    Escape(line, value);
                }
            }

            bytes = bytes[length..];
        }

        return line.ToString();
    }

    // With the overrides of the direction of writing, which would reorder the rest of a line.
    private static bool IsControl(int character) =>
        character is < 0x20 or (>= 0x7F and < 0xA0) or (>= 0x202A and <= 0x202E) or (>= 0x2066 and <= 0x2069);

    private static StringBuilder Escape(StringBuilder line, byte value) =>
        value switch
        {
            (byte)'\n' => line.Append("\\n"),
            (byte)'\r' => line.Append("\\r"),
            (byte)'\t' => line.Append("\\t"),
            (byte)'\\' => line.Append("\\\\"),
            _ => line.Append("\\x").Append(value.ToString("X2", null)),
        };
}
