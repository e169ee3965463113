using System.Text.Unicode;

namespace Diststore.Client;

internal static class MediaTypes
{
    public const string Text = "text/plain; charset=utf-8";
    public const string Bytes = "application/octet-stream";
    public const string Json = "application/json";
    public const string Problem = "application/problem+json";
    public const string JsonLines = "application/x-ndjson";

    /// <summary>Returns the type for bytes that come without one.</summary>
    public static string Of(ReadOnlySpan<byte> value) => Utf8.IsValid(value) ? Text : Bytes;

    /// <summary>Returns the type for a request: the caller's, or else that of bytes.</summary>
    /// <exception cref="FormatException">A header cannot carry the text.</exception>
    public static string ForHeader(string? type)
    {
        if (type.AsSpan().ContainsAnyExceptInRange(' ', '~'))
        {
            throw new FormatException("A media type takes only printable ASCII characters.");
        }

        return string.IsNullOrWhiteSpace(type) ? Bytes : type;
    }

    /// <summary>
    /// Sets a result of <see cref="ForHeader"/>. The server stores any text, but the parser of .NET would refuse some,
    /// such as <c>application/pdf;</c>, and rewrite others.
    /// </summary>
    public static HttpContent WithType(this HttpContent content, string type)
    {
        content.Headers.TryAddWithoutValidation("Content-Type", type);
        return content;
    }

    /// <summary>Returns whether a media type is that of JSON, whatever its parameters are.</summary>
    public static bool IsJson(string type)
    {
        // Compares the whole name, because application/jsonl is another type.
        string name = type.Split(';')[0].Trim();
        return name.Equals(Json, StringComparison.OrdinalIgnoreCase)
            || name.EndsWith("+json", StringComparison.OrdinalIgnoreCase);
    }

    /// <summary>Returns the parameter <c>charset</c>, or null.</summary>
    public static string? CharsetOf(string type) =>
        type.Split(';')
            .Select(static parameter => parameter.Split('=', 2, StringSplitOptions.TrimEntries))
            .FirstOrDefault(static pair =>
                pair is [var name, _] && name.Equals("charset", StringComparison.OrdinalIgnoreCase)
            )
            ?[1].Trim('"');
}
