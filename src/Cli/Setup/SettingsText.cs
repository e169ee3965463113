using System.Text;
using System.Text.Json;

namespace Diststore.Cli.Setup;

/// <summary>Edits a settings file. A change replaces one value in the text, so the operator's comments stay.</summary>
internal static class SettingsText
{
    private const int MaxDepth = 64; // the default of Utf8JsonReader

    /// <summary>Returns a valid file's text with another value for a setting, such as <c>Cluster:Join</c>.</summary>
    public static string With(string text, string name, string value)
    {
        string json = value is "true" or "false" ? value : $"\"{JsonEncodedText.Encode(value)}\"";
        byte[] utf8 = Encoding.UTF8.GetBytes(text);
        var options = new JsonReaderOptions { CommentHandling = JsonCommentHandling.Skip, AllowTrailingCommas = true };
        var reader = new Utf8JsonReader(utf8, options);
        reader.Read();
        int firstMember = (int)reader.BytesConsumed;
        string?[] path = new string[MaxDepth];
        while (reader.Read())
        {
            if (reader.TokenType != JsonTokenType.PropertyName)
            {
                continue;
            }

            path[reader.CurrentDepth - 1] = reader.GetString();
            if (
                string.Join(':', path[..reader.CurrentDepth])
                    .Equals($"Diststore:{name}", StringComparison.OrdinalIgnoreCase)
            )
            {
                reader.Read();
                int start = (int)reader.TokenStartIndex;
                reader.Skip();
                return Replace(start, (int)reader.BytesConsumed, json);
            }
        }

        // A name with colons stands for nested objects.
        return Replace(firstMember, firstMember, $"\n  \"Diststore:{name}\": {json},");

        string Replace(int start, int end, string part) =>
            Encoding.UTF8.GetString(utf8[..start]) + part + Encoding.UTF8.GetString(utf8[end..]);
    }
}
