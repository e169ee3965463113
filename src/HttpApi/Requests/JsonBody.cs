using System.Diagnostics.CodeAnalysis;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;
using Diststore.HttpApi.Responses;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;
using Microsoft.Net.Http.Headers;

namespace Diststore.HttpApi.Requests;

/// <summary>Reads JSON request bodies. Refuses every JSON member that the body's C# class does not define.</summary>
internal static class JsonBody
{
    /// <summary>The maximum length of a body in bytes.</summary>
    public const int MaxBytes = 8 * 1024 * 1024;

    /// <summary>The maximum nesting of objects and arrays.</summary>
    public const int MaxDepth = 8;

    // The maximum length of a JSON member's name. All known names fit, even if they are escaped. CheckSyntax refuses a
    // longer name before the serializer runs, because the serializer would make up to ten copies of the name.
    private const int MaxNameBytes = 100;

    private static readonly ApiProblem NotJson = new(
        StatusCodes.Status415UnsupportedMediaType,
        ProblemType.UnsupportedMediaType,
        "this route takes application/json, in UTF-8"
    );

    private static readonly JsonSerializerOptions Options = new(JsonSerializerOptions.Strict)
    {
        MaxDepth = MaxDepth,
        PropertyNamingPolicy = JsonNamingPolicy.CamelCase,
        TypeInfoResolver = new DefaultJsonTypeInfoResolver { Modifiers = { RefuseNull } },
        Converters =
        {
            new JsonValueConverter<string>(JsonValues.ReadText),
            new JsonValueConverter<byte[]>(JsonValues.ReadBase64),
            new JsonValueConverter<LogPosition>(JsonValues.ReadVersion),
            new JsonValueConverter<TimeSpan>(JsonValues.ReadTimeToLive),
            new JsonValueConverter<DateTimeOffset>(JsonValues.ReadTime),
        },
    };

    /// <summary>
    /// Returns the bytes of a request's body, or an error. Reserves the body's memory in <paramref name="account"/>.
    /// </summary>
    public static async ValueTask<(byte[]? Body, ApiProblem? Error)> ReadAsync(
        HttpRequest request,
        ClientAccount account,
        int maxBytes = MaxBytes
    )
    {
        if (!IsJson(request.ContentType))
        {
            return (null, NotJson);
        }

        ApiProblem? error = RequestBody.ProblemWithCondition(request.Headers)
            ?? RequestBody.ProblemWithHeaders(request);
        if (error is not null)
        {
            return (null, error);
        }

        return await RequestBody.ReadAsync(request, maxBytes, account, ApiProblem.BodyTooLarge(maxBytes));
    }

    /// <summary>Deserializes a body. The error names the JSON path of the first invalid value.</summary>
    public static bool TryParse<T>(
        ReadOnlySpan<byte> body,
        [NotNullWhen(true)] out T? value,
        [NotNullWhen(false)] out ApiProblem? error
    )
        where T : class
    {
        value = null;

        // Editors on Windows begin a file with a byte order mark, which RFC 8259 allows a parser to ignore.
        body = body.StartsWith(Encoding.UTF8.Preamble) ? body[Encoding.UTF8.Preamble.Length..] : body;
        error = CheckSyntax(body);
        if (error is not null)
        {
            return false;
        }

        try
        {
            // The serializer returns null for the body "null". The catch below reports that as an invalid value.
            value = JsonSerializer.Deserialize<T>(body, Options) ?? throw new JsonException();
            return true;
        }
        catch (JsonException exception)
        {
            // The serializer's own messages name .NET types, so the client does not get them.
            string detail =
                exception is InvalidJsonValueException
                    ? exception.Message
                    : "unknown or repeated member, or invalid value";
            error = ApiProblem.BadRequest($"{DescribePath(exception.Path)}: {detail}");
            return false;
        }
    }

    // Turns a JSON path like "$.keys[0]" into "keys[0]".
    private static string DescribePath(string? path)
    {
        if (path is null or "$")
        {
            return "the body";
        }

        return path.StartsWith("$.", StringComparison.Ordinal) ? path[2..] : path;
    }

    private static ApiProblem? CheckSyntax(ReadOnlySpan<byte> body)
    {
        var reader = new Utf8JsonReader(body, new JsonReaderOptions { MaxDepth = MaxDepth });
        try
        {
            while (reader.Read())
            {
                if (reader.TokenType == JsonTokenType.PropertyName && reader.ValueSpan.Length > MaxNameBytes)
                {
                    return ApiProblem.BadRequest(
                        $"the body: unknown member, whose name has more than {MaxNameBytes} bytes"
                    );
                }
            }

            return null;
        }
        catch (JsonException exception)
        {
            long? line = exception.LineNumber + 1;
            long? column = exception.BytePositionInLine + 1;
            string cause = Utf8.IsValid(body) ? $"valid JSON at line {line}, byte {column}" : "UTF-8";
            return ApiProblem.BadRequest($"the body is not {cause}");
        }
    }

    // Makes an explicit null in the JSON an error. The C# properties are nullable only so that the client can omit a
    // JSON member.
    private static void RefuseNull(JsonTypeInfo type)
    {
        foreach (JsonPropertyInfo property in type.Properties)
        {
            property.IsSetNullable = false;
        }
    }

    private static bool IsJson(string? contentType)
    {
        if (!MediaTypeHeaderValue.TryParse(contentType, out MediaTypeHeaderValue? type))
        {
            return false;
        }

        // JSON is always UTF-8 (RFC 8259, section 8.1). Another charset means that the bytes are something else.
        bool isUtf8 =
            !type.Charset.HasValue
            || HeaderUtilities.RemoveQuotes(type.Charset).Equals("utf-8", StringComparison.OrdinalIgnoreCase);
        return isUtf8 && type.MediaType.Equals("application/json", StringComparison.OrdinalIgnoreCase);
    }
}
