using System.Globalization;

namespace Diststore.Logging;

/// <summary>
/// Suppresses repeated log messages of a library's retry loops. Admits the same message once a minute, with the number
/// of suppressed ones. Thread-safe.
/// </summary>
internal sealed class RepeatFilter(TimeProvider time)
{
    /// <summary>Maximum number of remembered messages. The filter forgets all of them when it is full.</summary>
    public const int MaxMessages = 64;

    private const int ComparedCharacters = 500;

    private static readonly TimeSpan Period = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, (long WrittenAt, int Suppressed)> _messages = []; // guarded by _lock

    /// <summary>Returns the message to write, or <see langword="null"/> to suppress it.</summary>
    /// <param name="eventId">The event id.</param>
    /// <param name="message">The message.</param>
    /// <param name="exception">The logged exception, if any.</param>
    public string? Admit(int eventId, string message, Exception? exception)
    {
        // Ignores hexadecimal digits, so that messages that differ only in numbers or ids count as the same.
        string key = string.Concat($"{eventId}: {exception?.GetBaseException().Message} {message}"
            .Take(ComparedCharacters).Where(static c => !char.IsAsciiHexDigit(c)));
        lock (_lock)
        {
            bool isKnown = _messages.TryGetValue(key, out (long WrittenAt, int Suppressed) last);
            if (isKnown && time.GetElapsedTime(last.WrittenAt) < Period)
            {
                _messages[key] = last with { Suppressed = last.Suppressed + 1 };
                return null;
            }

            if (!isKnown && _messages.Count == MaxMessages)
            {
                _messages.Clear();
            }

            _messages[key] = (time.GetTimestamp(), 0);
            return last.Suppressed == 0
                ? message
                : string.Create(CultureInfo.InvariantCulture, $"({last.Suppressed} more since the last one) {message}");
        }
    }
}
