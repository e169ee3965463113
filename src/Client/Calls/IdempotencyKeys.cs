using System.Security.Cryptography;

namespace Diststore.Client;

/// <summary>Idempotency keys of writes.</summary>
internal static class IdempotencyKeys
{
    private const int MaxCharacters = 255;
    private const int RandomBytes = 16;

    /// <summary>
    /// Returns the idempotency key that the caller has chosen, or a new random one. Returns null if the options turn
    /// retries off.
    /// </summary>
    public static string? Of(WriteCallOptions? options)
    {
        if (options?.IdempotencyKey is not { } idempotencyKey)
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

        if (idempotencyKey.Length is 0 or > MaxCharacters || idempotencyKey.AsSpan().ContainsAnyExceptInRange(' ', '~'))
        {
            throw new ArgumentException(
                $"The idempotency key must be 1 to {MaxCharacters} printable ASCII characters.",
                nameof(options)
            );
        }

        return idempotencyKey;
    }

    /// <summary>Puts an idempotency key in quotes for its header, as a string of RFC 9651, section 4.1.6.</summary>
    public static string Quote(string idempotencyKey)
    {
        string escaped = idempotencyKey.Replace("\\", "\\\\").Replace("\"", "\\\"");
        return $"\"{escaped}\"";
    }
}
