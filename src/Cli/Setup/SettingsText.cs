using System.Text;
using System.Text.Json;

namespace Diststore.Cli.Setup;

/// <summary>
/// The text of a settings file: JSON with comments and trailing commas. Names are those of the documentation, such as
/// <c>Cluster:Join</c>. A change replaces one value in the text, so the operator's comments stay.
/// </summary>
internal sealed class SettingsText
{
    private const string Root = "Diststore:";

    private readonly byte[] _utf8;
    private readonly Dictionary<string, (string Value, Range Place)> _settings = new(StringComparer.OrdinalIgnoreCase);
    private readonly int _firstMemberOffset;

    /// <exception cref="JsonException">The text is not a JSON object.</exception>
    public SettingsText(string text)
    {
        Text = text;
        _utf8 = Encoding.UTF8.GetBytes(text);
        var options = new JsonReaderOptions { CommentHandling = JsonCommentHandling.Skip, AllowTrailingCommas = true };
        var reader = new Utf8JsonReader(_utf8, options);
        if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
        {
            throw new JsonException();
        }

        _firstMemberOffset = (int)reader.BytesConsumed;
        ReadObject(ref reader, prefix: "");
    }

    public string Text { get; }

    /// <summary>Returns a value, or null if it is not set. The items of an array are joined by commas.</summary>
    public string? this[string name] => _settings.TryGetValue(Root + name, out var setting) ? setting.Value : null;

    /// <summary>Returns the text with another value for a setting.</summary>
    public SettingsText With(string name, string value)
    {
        if (this[name] == value)
        {
            return this;
        }

        string json = value is "true" or "false" ? value : $"\"{JsonEncodedText.Encode(value)}\"";
        if (_settings.TryGetValue(Root + name, out var setting))
        {
            return Replace(setting.Place, json);
        }

        // A name with colons stands for nested objects.
        return Replace(_firstMemberOffset.._firstMemberOffset, $"\n  \"{Root}{name}\": {json},");
    }

    private SettingsText Replace(Range place, string json) =>
        new(Encoding.UTF8.GetString(_utf8[..place.Start]) + json + Encoding.UTF8.GetString(_utf8[place.End..]));

    private void ReadObject(ref Utf8JsonReader reader, string prefix)
    {
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            string name = prefix + reader.GetString();
            reader.Read();
            if (reader.TokenType == JsonTokenType.StartObject)
            {
                ReadObject(ref reader, $"{name}:");
                continue;
            }

            int start = (int)reader.TokenStartIndex;
            JsonElement value = JsonElement.ParseValue(ref reader);
            string text =
                value.ValueKind == JsonValueKind.Array ? string.Join(',', value.EnumerateArray()) : $"{value}";
            _settings[name] = (text, start..(int)reader.BytesConsumed);
        }
    }
}
