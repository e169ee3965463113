using System.Net.Http.Headers;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Diststore.Client;

/// <summary>
/// The JSON of requests and responses. Unknown JSON members, which a newer server may send, are ignored.
/// </summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true
)]
[JsonSerializable(typeof(ClusterState))]
[JsonSerializable(typeof(ConfigurationRequest))]
[JsonSerializable(typeof(ConfigurationResponse))]
[JsonSerializable(typeof(ConfigurationChangeResponse))]
[JsonSerializable(typeof(CountResponse))]
[JsonSerializable(typeof(DatabasesResponse))]
[JsonSerializable(typeof(TimeResponse))]
[JsonSerializable(typeof(DeleteResponse))]
[JsonSerializable(typeof(DeploymentsResponse))]
[JsonSerializable(typeof(ElementsResponse))]
[JsonSerializable(typeof(EventsResponse))]
[JsonSerializable(typeof(HistoryResponse))]
[JsonSerializable(typeof(LeaseBody))]
[JsonSerializable(typeof(ListResponse))]
[JsonSerializable(typeof(ProblemResponse))]
[JsonSerializable(typeof(ReadRequest))]
[JsonSerializable(typeof(ReadResponse))]
[JsonSerializable(typeof(SlowResponse))]
[JsonSerializable(typeof(TransactionRequest))]
[JsonSerializable(typeof(TransactionResponse))]
[JsonSerializable(typeof(decimal))] // for OperationBody.Ttl
internal sealed partial class ApiJson : JsonSerializerContext
{
    /// <summary>Parses a body.</summary>
    /// <exception cref="JsonException">The body does not match the type.</exception>
    public static T Parse<T>(ReadOnlySpan<byte> json, JsonTypeInfo<T> type) =>
        JsonSerializer.Deserialize(json, type) ?? throw new JsonException("The body is null.");

    /// <summary>
    /// Throws if an array contains null. The serializer rejects null only in the members of an object, and not in the
    /// elements of an array.
    /// </summary>
    /// <exception cref="JsonException">An element is null.</exception>
    public static void CheckNoNulls<T>(IReadOnlyList<T> array)
    {
        if (array.Any(static element => element is null))
        {
            throw new JsonException("An array contains null.");
        }
    }

    /// <summary>Creates the content of a request.</summary>
    public static HttpContent Content(byte[] json) =>
        new ByteArrayContent(json) { Headers = { ContentType = new MediaTypeHeaderValue(MediaTypes.Json) } };
}
