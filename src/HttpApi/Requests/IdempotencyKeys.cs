using System.Buffers;
using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Responses;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Requests;

/// <summary>
/// Parses the header <c>Idempotency-Key</c> (draft-ietf-httpapi-idempotency-key-header). A repeated write with the same
/// idempotency key is not done again, and gets the response of the first write. The header's value is a quoted string
/// (RFC 9651, section 3.3.3); the quotes may be omitted if the value has only <see cref="UnquotedCharacters"/>.
/// <c>Idempotency-Lifetime</c> says for how long the client may repeat the write. <c>Idempotency-Position</c> has a
/// committed position from before the client's first attempt. This class also creates the
/// <see cref="IdempotencyToken"/>, which identifies the request at the primary.
/// </summary>
internal static class IdempotencyKeys
{
    private const int MaxCharacters = 255;
    private const int MaxLifetimeSeconds = 300;

    // The value of Idempotency-Position from a client that has no position yet. The response then contains a position
    // for the client's next attempt.
    private const string NoPosition = "none";

    private static readonly SearchValues<char> UnquotedCharacters = SearchValues.Create(
        "!#$%&'*+-.^_`|~:/0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
    );

    /// <summary>
    /// Parses the idempotency key, and checks the other <c>Idempotency-</c> headers. <paramref name="idempotencyKey"/>
    /// is null if the request has none.
    /// </summary>
    public static bool TryRead(
        IHeaderDictionary headers,
        out string? idempotencyKey,
        [NotNullWhen(false)] out string? problem
    )
    {
        idempotencyKey = null;
        problem = null;
        if (!headers.TryGetValue(KnownHeaders.IdempotencyKey, out StringValues values))
        {
            return true;
        }

        if (values.Count == 1 && values[0] is { } text)
        {
            idempotencyKey = Unquote(text.Trim(' ', '\t'));
        }

        problem = FindProblem(headers, idempotencyKey);
        return problem is null;
    }

    /// <summary>
    /// Returns the position in <c>Idempotency-Position</c>; null if the header is missing, <c>none</c> or invalid.
    /// </summary>
    public static CommittedPosition? ReadPosition(IHeaderDictionary headers) =>
        CommittedPosition.Parse(headers[KnownHeaders.IdempotencyPosition].ToString());

    /// <summary>
    /// Returns the idempotency token for a write of one entry, or null if the request has no idempotency key. The
    /// idempotency token contains a <i>fingerprint</i>, a hash by which the primary detects that an idempotency key is
    /// reused for another request. The fingerprint covers the method, the entry's key, the parsed parameters and
    /// conditions, the media type and the value.
    /// </summary>
    public static IdempotencyToken? CreateToken(HttpRequest request, string? idempotencyKey, Write write)
    {
        if (idempotencyKey is null)
        {
            return null;
        }

        ReadOnlySpan<string?> fingerprintTexts =
        [
            write.Key,
            ParametersOf(write),
            TagsOf(write.Condition?.IfMatch),
            TagsOf(write.Condition?.IfNoneMatch),
            write.ContentType,
        ];
        return HashIntoToken(request, idempotencyKey, fingerprintTexts, write.Value);
    }

    /// <summary>
    /// Returns the idempotency token for a transaction, or null if the request has no idempotency key. The fingerprint
    /// covers the method and the raw body.
    /// </summary>
    public static IdempotencyToken? CreateToken(HttpRequest request, string? idempotencyKey, byte[] body) =>
        idempotencyKey is null ? null : HashIntoToken(request, idempotencyKey, fingerprintTexts: [], body);

    private static IdempotencyToken HashIntoToken(
        HttpRequest request,
        string idempotencyKey,
        ReadOnlySpan<string?> fingerprintTexts,
        byte[]? body
    )
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        Append(hash, Encoding.UTF8.GetBytes(request.Method));
        foreach (string? text in fingerprintTexts)
        {
            Append(hash, Encoding.UTF8.GetBytes(text ?? ""));
        }

        Append(hash, body);
        byte[] fingerprint = hash.GetHashAndReset();

        // A second hash gives the name of the idempotency record. This hash includes TokenPrincipal.Id, so the
        // idempotency keys of different callers cannot collide. For a caller in the tokens file, Id is the caller's
        // name. So the caller's records are still found after the caller has got a new access token.
        Append(hash, request.HttpContext.User is TokenPrincipal principal ? principal.Id : []);
        Append(hash, Encoding.UTF8.GetBytes(idempotencyKey));
        return new IdempotencyToken(
            SystemKeys.IdempotencyRecord(hash.GetHashAndReset()),
            fingerprint,
            ReadLifetime(request.Headers)
        );
    }

    private static string? FindProblem(IHeaderDictionary headers, string? idempotencyKey)
    {
        if (string.IsNullOrEmpty(idempotencyKey) || idempotencyKey.Length > MaxCharacters)
        {
            return $"{KnownHeaders.IdempotencyKey} must be one string of 1 to {MaxCharacters} visible characters "
                + "in double quotes, like \"8e03-40d5\"";
        }

        if (headers.ContainsKey(KnownHeaders.IdempotencyLifetime) && ReadLifetime(headers) is null)
        {
            return $"{KnownHeaders.IdempotencyLifetime} must be a whole number of seconds "
                + $"from 1 to {MaxLifetimeSeconds}";
        }

        if (
            headers.TryGetValue(KnownHeaders.IdempotencyPosition, out StringValues position)
            && position != NoPosition
            && ReadPosition(headers) is null
        )
        {
            return $"{KnownHeaders.IdempotencyPosition} must be '{NoPosition}', or that header of an earlier response";
        }

        if (headers.TryGetValue(KnownHeaders.IdempotencyRepeat, out StringValues repeat) && repeat != KnownHeaders.True)
        {
            return $"{KnownHeaders.IdempotencyRepeat} must be 'true', or missing";
        }

        return null;
    }

    // Returns null if the header is missing or invalid.
    private static TimeSpan? ReadLifetime(IHeaderDictionary headers)
    {
        string? text = headers[KnownHeaders.IdempotencyLifetime];
        bool isNumber = int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int seconds);
        if (!isNumber || seconds < 1 || seconds > MaxLifetimeSeconds)
        {
            return null;
        }

        return TimeSpan.FromSeconds(seconds);
    }

    private static string ParametersOf(Write write) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{(int)write.Kind} {write.Increment} {write.TimeToLive?.Ticks} {write.ExpiresAt?.UtcTicks}"
        );

    // Returns a condition (If-Match or If-None-Match) as a text for the fingerprint.
    private static string TagsOf(VersionMatch? match)
    {
        if (match is null)
        {
            return "";
        }

        if (match.Any)
        {
            return "*";
        }

        // A list without valid versions matches nothing, so its text must differ from the "" for an absent condition.
        if (match.Versions is [])
        {
            return "none";
        }

        return string.Join(", ", match.Versions.Select(static version => $"\"{version}\""));
    }

    // Hashes the length before the bytes. Otherwise the parts "ab", "c" would give the same hash as "a", "bc".
    private static void Append(IncrementalHash hash, ReadOnlySpan<byte> part)
    {
        Span<byte> length = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(length, part.Length);
        hash.AppendData(length);
        hash.AppendData(part);
    }

    // Returns the idempotency key in a header's value, without quotes and escapes; null if the value is malformed.
    private static string? Unquote(string text)
    {
        if (!text.StartsWith('"'))
        {
            return text.AsSpan().ContainsAnyExcept(UnquotedCharacters) ? null : text;
        }

        var idempotencyKey = new StringBuilder(text.Length);
        for (int i = 1; i < text.Length; i++)
        {
            char character = text[i];
            if (character == '"')
            {
                return i == text.Length - 1 ? idempotencyKey.ToString() : null;
            }

            if (character == '\\')
            {
                i++;
                if (i == text.Length)
                {
                    return null;
                }

                character = text[i];
                if (character is not ('"' or '\\'))
                {
                    return null;
                }
            }
            else if (character is < ' ' or > '~')
            {
                return null;
            }

            idempotencyKey.Append(character);
        }

        return null;
    }
}
