using System.Globalization;

namespace Diststore.Client;

/// <summary>An opaque version of an entry. Versions can only be compared for equality.</summary>
public readonly record struct EntryVersion
{
    // A generous limit for the text of a version. Real versions have about a dozen characters.
    private const int MaxCharacters = 100;

    private readonly string? _text;

    private EntryVersion(string text) => _text = text;

    // Servers use a log position as the version. Null if the version has another form, which a later release of the
    // server may introduce.
    internal (long Epoch, long Sequence)? Position
    {
        get
        {
            if (
                _text?.Split('-') is [string first, string second]
                && long.TryParse(first, NumberStyles.None, CultureInfo.InvariantCulture, out long epoch)
                && long.TryParse(second, NumberStyles.None, CultureInfo.InvariantCulture, out long sequence)
            )
            {
                return (epoch, sequence);
            }

            return null;
        }
    }

    /// <summary>Parses the result of <see cref="ToString"/>.</summary>
    /// <exception cref="FormatException">The text is not a version.</exception>
    public static EntryVersion Parse(string text) =>
        ParseOrNull(text) ?? throw new FormatException($"'{text}' is not a valid version.");

    /// <summary>Tries to parse the result of <see cref="ToString"/>.</summary>
    public static bool TryParse(string? text, out EntryVersion version)
    {
        bool isVersion =
            text is { Length: > 0 and <= MaxCharacters }
            && text.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.');
        version = isVersion ? new EntryVersion(text!) : default;
        return isVersion;
    }

    /// <summary>Returns the version as text, or an empty string for the default value.</summary>
    public override string ToString() => _text ?? "";

    // Returns the version in quotes, which is the form in HTTP's ETag and If-Match headers (RFC 9110, section 8.8.3).
    internal string ToEntityTag()
    {
        ThrowIfDefault();
        return $"\"{_text}\"";
    }

    internal void ThrowIfDefault()
    {
        if (_text is null)
        {
            throw new ArgumentException("The default value is not a valid version.");
        }
    }

    internal static EntryVersion? ParseOrNull(string? text) =>
        TryParse(text, out EntryVersion version) ? version : null;

    // A proxy that compresses makes the tag weak: W/"3-14". The tag still names the version.
    internal static EntryVersion? FromEntityTag(string? tag) =>
        tag?.Split('"') is ["" or "W/", string text, ""] ? ParseOrNull(text) : null;
}
