using System.Security.Cryptography;

namespace Diststore.Client;

/// <summary>Idempotency keys of writes.</summary>
internal static class IdempotencyKeys
{
    private const int MaxCharacters = 255;
    private const int RandomBytes = 16;

    /// <summary>Returns the caller's key or a new random one, or null if the write is to have none.</summary>
    public static string? Of(WriteCallOptions? options)
    {
        if (options?.IdempotencyKey is not { } key)
        {
            bool isRetryable = options?.IsRetryable ?? true;
            return isRetryable ? Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(RandomBytes)) : null;
        }

        if (!options.IsRetryable)
        {
            throw new ArgumentException(
                $"{nameof(options.IdempotencyKey)} requires that {nameof(options.IsRetryable)} is true.",
                nameof(options)
            );
        }

        if (key.Length is 0 or > MaxCharacters || key.AsSpan().ContainsAnyExceptInRange(' ', '~'))
        {
            throw new ArgumentException(
                $"The idempotency key must be 1 to {MaxCharacters} printable ASCII characters.",
                nameof(options)
            );
        }

        return key;
    }

    /// <summary>Formats the key as a string of RFC 9651, section 4.1.6.</summary>
    public static string Quote(string key)
    {
        string escaped = key.Replace("\\", "\\\\", StringComparison.Ordinal)
            .Replace("\"", "\\\"", StringComparison.Ordinal);
        return $"\"{escaped}\"";
    }
}
