using System.Text.Json;
using System.Text.Json.Nodes;
using Json.Schema;

namespace Diststore.Tests.Common.Http;

/// <summary>
/// Compares responses with openapi.json. The status must be described, and the body must match its schema without
/// additional members.
/// </summary>
internal sealed class Description
{
    private const string Schemas = "#/components/schemas/";

    private readonly JsonNode _root;
    private readonly string _definitions;
    private readonly Dictionary<string, JsonSchema> _schemas = new(StringComparer.Ordinal);

    public Description(string text)
    {
        _root = JsonNode.Parse(text)!;
        JsonNode schemas = _root["components"]!["schemas"]!.DeepClone();
        Close(schemas);
        _definitions = schemas.ToJsonString().Replace(Schemas, "#/$defs/", StringComparison.Ordinal);
    }

    /// <summary>Returns how a response differs from its description; null if it matches.</summary>
    public string? ProblemWith(string method, string target, Answer answer)
    {
        string path = PathOf(target.Split('?')[0]);
        if (answer.Status == 405)
        {
            // The operation is not described.
            return null;
        }

        JsonNode? response = _root["paths"]![path]
            ?[method.ToLowerInvariant()]
            ?["responses"]
            ?[answer.Status.ToString(provider: null)];
        if (response is null)
        {
            return $"{method} {path} has no {answer.Status} in the description";
        }

        string type = answer.Header("Content-Type")?.Split(';')[0] ?? "";
        if (answer.Body.Length == 0 || !type.EndsWith("json", StringComparison.Ordinal))
        {
            return null;
        }

        response = response["$ref"] is { } reference
            ? _root["components"]!["responses"]![reference.ToString().Split('/')[^1]]!
            : response;
        return response["content"]?[type]?["schema"] is { } schema
            ? Documents(type, answer.Body)
                .Select(text => ProblemWith(schema, text))
                .FirstOrDefault(static problem => problem is not null)
            : $"{method} {path} {answer.Status} has no {type} in the description";
    }

    private static string[] Documents(string type, string body) =>
        type == "application/x-ndjson" ? body.Split('\n', StringSplitOptions.RemoveEmptyEntries) : [body];

    private string PathOf(string path) =>
        _root["paths"]![path] is not null
            ? path
            : _root["paths"]!
                .AsObject()
                .Select(static described => described.Key)
                .Where(described =>
                    described.EndsWith("{key}", StringComparison.Ordinal)
                    && path.StartsWith(described[..^5], StringComparison.Ordinal)
                )
                .MaxBy(static described => described.Length)
                ?? path;

    private string? ProblemWith(JsonNode described, string body)
    {
        string text = described.ToJsonString().Replace(Schemas, "#/$defs/", StringComparison.Ordinal);
        if (!_schemas.TryGetValue(text, out JsonSchema? schema))
        {
            _schemas.Add(text, schema = JsonSchema.FromText($"{{\"$defs\":{_definitions},\"allOf\":[{text}]}}"));
        }

        using JsonDocument document = JsonDocument.Parse(body);
        EvaluationResults results = schema.Evaluate(
            document.RootElement,
            new EvaluationOptions { OutputFormat = OutputFormat.List }
        );
        return results.IsValid ? null : $"{body} is not as described: {JsonSerializer.Serialize(results)}";
    }

    // Clients must accept unknown members, but here every member must be described.
    private static void Close(JsonNode? node)
    {
        if (node is JsonArray array)
        {
            foreach (JsonNode? item in array)
            {
                Close(item);
            }
        }
        else if (node is JsonObject schema)
        {
            foreach ((_, JsonNode? inner) in schema.ToArray())
            {
                Close(inner);
            }

            if (schema["properties"] is JsonObject && schema["type"] is not null)
            {
                schema["additionalProperties"] = false;
            }
        }
    }
}
