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
            return options?.IsRetryable is false
                ? null
                : Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(RandomBytes));
        }

        if (!options.IsRetryable)
        {
            throw new ArgumentException(
                $"{nameof(options.IdempotencyKey)} requires that {nameof(options.IsRetryable)} is true.",
                nameof(options)
            );
        }

        return key.Length is > 0 and <= MaxCharacters && key.All(static c => c is >= ' ' and <= '~')
            ? key
            : throw new ArgumentException(
                $"The idempotency key must be 1 to {MaxCharacters} printable ASCII characters.",
                nameof(options)
            );
    }

    /// <summary>Formats the key as a string of RFC 9651, section 4.1.6.</summary>
    public static string Quote(string key) =>
        $"\"{key.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal)}\"";
}
