using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Microsoft.Extensions.Logging;

namespace Diststore.Logging;

/// <summary>One event of the log, and its two formats.</summary>
/// <param name="Level">The severity.</param>
/// <param name="Category">The class that logs it.</param>
/// <param name="EventId">The number of the event within the category. docs/telemetry.md lists them.</param>
/// <param name="Message">The text.</param>
/// <param name="Exception">The cause, if any.</param>
/// <param name="Values">The values in the text, by name.</param>
internal sealed record LogEntry(
    LogLevel Level, string Category, int EventId, string Message, Exception? Exception = null, IEnumerable<KeyValuePair<string, object?>>? Values = null)
{
    /// <summary>The maximum characters of a text, before it is escaped. Longer ones are truncated.</summary>
    public const int MaxCharacters = 32 * 1024;

    private const int MaxValues = 32;
    private const int MaxValueCharacters = 1024;

    // Lines are no part of a web page, so quotes and other letters stay readable.
    private static readonly JsonWriterOptions Options = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private string LevelWord => Level switch
    {
        LogLevel.Trace => "trce",
        LogLevel.Debug => "dbug",
        LogLevel.Information => "info",
        LogLevel.Warning => "warn",
        LogLevel.Error => "fail",
        _ => "crit",
    };

    /// <summary>Returns a line for people: local time, level, category with event id, message, exception.</summary>
    public string ToText(TimeProvider time)
    {
        string stamp = time.GetLocalNow().ToString("yyyy-MM-dd HH:mm:ss.fff", CultureInfo.InvariantCulture);
        string cause = Exception is null ? "" : $" {Exception}";
        return Truncate($"{stamp} {LevelWord}: {Category}[{EventId}] {Message}{cause}", MaxCharacters).ReplaceLineEndings(" ");
    }

    /// <summary>Returns a JSON object with the names of .NET's own console logger. The time is UTC.</summary>
    public string ToJson(TimeProvider time)
    {
        using var bytes = new MemoryStream();
        using (var json = new Utf8JsonWriter(bytes, Options))
        {
            json.WriteStartObject();
            json.WriteString("Timestamp", time.GetUtcNow().ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture));
            json.WriteNumber(nameof(EventId), EventId);
            json.WriteString("LogLevel", Level.ToString());
            json.WriteString(nameof(Category), Category);
            json.WriteString(nameof(Message), Truncate(Message, MaxCharacters));
            if (Exception is not null)
            {
                json.WriteString(nameof(Exception), Truncate(Exception.ToString(), MaxCharacters));
            }

            json.WriteStartObject("State");
            foreach ((string name, object? value) in (Values ?? []).Take(MaxValues))
            {
                json.WriteString(name, Truncate(Convert.ToString(value, CultureInfo.InvariantCulture) ?? "", MaxValueCharacters));
            }

            json.WriteEndObject();
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(bytes.GetBuffer().AsSpan(0, (int)bytes.Length));
    }

    private static string Truncate(string text, int max) => text.Length <= max ? text : $"{text.AsSpan(0, max)} ...";
}
