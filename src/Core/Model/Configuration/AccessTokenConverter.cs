using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Core.Model.Configuration;

/// <summary>Converts an <see cref="AccessToken"/> to its stored form, which has the first rule apart.</summary>
public sealed partial class AccessTokenConverter : JsonConverter<AccessToken>
{
    /// <inheritdoc/>
    public override AccessToken Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
    {
        StoredToken stored = JsonSerializer.Deserialize(ref reader, Json.Default.StoredToken)!;
        TokenRule[] rules = stored.Prefix is null ? [] : [new(stored.Role, stored.Prefix), .. stored.MoreRules ?? []];
        return new AccessToken(stored.Name, stored.Role, stored.Hash, rules, stored.IsFromFile);
    }

    /// <inheritdoc/>
    public override void Write(Utf8JsonWriter writer, AccessToken value, JsonSerializerOptions options)
    {
        string? prefix = value.Rules.FirstOrDefault()?.Prefix;
        TokenRule[]? moreRules = value.Rules.Length > 1 ? value.Rules[1..] : null;
        var stored = new StoredToken(value.Name, value.Role, value.Hash, prefix, value.IsFromFile, moreRules);
        JsonSerializer.Serialize(writer, stored, Json.Default.StoredToken);
    }

    private sealed record StoredToken(
        [property: JsonPropertyName("name")] string Name,
        [property: JsonPropertyName("role")] TokenRole Role,
        [property: JsonPropertyName("hash")] string Hash,
        [property: JsonPropertyName("prefix")] string? Prefix = null,
        [property: JsonPropertyName("fromFile")] bool IsFromFile = false,
        [property: JsonPropertyName("moreRules")] TokenRule[]? MoreRules = null
    );

    [JsonSourceGenerationOptions(
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        RespectNullableAnnotations = true,
        RespectRequiredConstructorParameters = true
    )]
    [JsonSerializable(typeof(StoredToken))]
    private sealed partial class Json : JsonSerializerContext;
}
