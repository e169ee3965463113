using System.Buffers;
using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Access;
using Diststore.Server.Http.Responses;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Http.Requests;

/// <summary>
/// Parses <c>Idempotency-Key</c> (draft-ietf-httpapi-idempotency-key-header). A repeated write with the same key is not
/// done again and gets the first response. The key is a string (RFC 9651, section 3.3.3), or a token if the client
/// omits the quotes. <c>Idempotency-Lifetime</c> says how long the client may repeat the write, and
/// <c>Idempotency-Position</c> has its <see cref="IdempotencyToken.Position"/>.
/// </summary>
internal static class IdempotencyKeys
{
    private const int MaxCharacters = 255;
    private const int MaxLifetimeSeconds = 300;
    private const string NoPosition = "none";

    private static readonly SearchValues<char> TokenCharacters = SearchValues.Create(
        "!#$%&'*+-.^_`|~:/0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
    );

    /// <summary>
    /// Parses the key, and checks the headers that go with it. The key is null if the request has none.
    /// </summary>
    public static bool TryRead(IHeaderDictionary headers, out string? key, [NotNullWhen(false)] out string? problem)
    {
        key = null;
        problem = null;
        if (!headers.TryGetValue(KnownHeaders.IdempotencyKey, out StringValues values))
        {
            return true;
        }

        if (values.Count == 1 && values[0] is { } text)
        {
            key = Unquote(text.Trim(' ', '\t'));
        }

        problem = FindProblem(headers, key);
        return problem is null;
    }

    /// <summary>Returns the client's position; null if it has none, or the header is invalid.</summary>
    public static CommittedPosition? ReadPosition(IHeaderDictionary headers) =>
        CommittedPosition.Parse(headers[KnownHeaders.IdempotencyPosition].ToString());

    /// <summary>
    /// Returns the token for a write of one key, or null if the request has no idempotency key. Its fingerprint covers
    /// the meaning of the request: the key, the parsed parameters and conditions, and the value.
    /// </summary>
    public static IdempotencyToken? CreateToken(HttpRequest request, string? key, Write write)
    {
        if (key is null)
        {
            return null;
        }

        ReadOnlySpan<string?> texts =
        [
            write.Key,
            ParametersOf(write),
            TagsOf(write.Condition?.IfMatch),
            TagsOf(write.Condition?.IfNoneMatch),
            write.ContentType,
        ];
        return CreateToken(request, key, texts, write.Value);
    }

    /// <summary>Returns a token whose fingerprint covers the body, or null without an idempotency key.</summary>
    public static IdempotencyToken? CreateToken(HttpRequest request, string? key, byte[] body) =>
        key is null ? null : CreateToken(request, key, [], body);

    private static IdempotencyToken CreateToken(
        HttpRequest request,
        string key,
        ReadOnlySpan<string?> texts,
        byte[]? body
    )
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        Append(hash, Encoding.UTF8.GetBytes(request.Method));
        foreach (string? text in texts)
        {
            Append(hash, Encoding.UTF8.GetBytes(text ?? ""));
        }

        Append(hash, body);
        byte[] fingerprint = hash.GetHashAndReset();

        // A second hash names the record. It includes the principal's id, so each principal has its own idempotency
        // keys, and keeps them when its bearer token is replaced.
        Append(hash, request.HttpContext.User is TokenPrincipal principal ? principal.Id : []);
        Append(hash, Encoding.UTF8.GetBytes(key));
        return new IdempotencyToken(
            InternalKeys.IdempotencyRecord(hash.GetHashAndReset()),
            fingerprint,
            ReadLifetime(request.Headers)
        );
    }

    private static string? FindProblem(IHeaderDictionary headers, string? key)
    {
        if (string.IsNullOrEmpty(key) || key.Length > MaxCharacters)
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

        // A list without valid versions matches nothing. That differs from having no condition.
        if (match.Versions is [])
        {
            return "none";
        }

        return string.Join(", ", match.Versions.Select(static version => $"\"{version}\""));
    }

    // The length comes first. Otherwise different parts could have the same hash.
    private static void Append(IncrementalHash hash, ReadOnlySpan<byte> part)
    {
        Span<byte> length = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(length, part.Length);
        hash.AppendData(length);
        hash.AppendData(part);
    }

    // Returns null if the text is neither a token nor a quoted string.
    private static string? Unquote(string text)
    {
        if (!text.StartsWith('"'))
        {
            return text.AsSpan().ContainsAnyExcept(TokenCharacters) ? null : text;
        }

        var key = new StringBuilder(text.Length);
        for (int i = 1; i < text.Length; i++)
        {
            char character = text[i];
            if (character == '"')
            {
                return i == text.Length - 1 ? key.ToString() : null;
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

            key.Append(character);
        }

        return null;
    }
}
