using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Core.Model.History;

/// <summary>One change of a key. It is stored as JSON, and the HTTP API shows it in nearly the same form.</summary>
/// <param name="Time">The cluster's time.</param>
/// <param name="Token">The name of the writer's access token; null without one.</param>
/// <param name="Version">The version that the change has created.</param>
/// <param name="Deleted">True if it has deleted the key.</param>
/// <param name="Former">The state that it has replaced; null if the key was absent.</param>
/// <param name="Deployment">The id of the deployment that has made the change; null for any other write.</param>
public sealed record HistoryRecord(
    DateTime Time,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.Never)] string? Token,
    string Version,
    bool Deleted,
    FormerState? Former = null,
    string? Deployment = null
)
{
    /// <summary>Reads the result of <see cref="Encode"/>.</summary>
    public static HistoryRecord Decode(byte[] stored) =>
        JsonSerializer.Deserialize(stored, HistoryJson.Default.HistoryRecord)!;

    /// <summary>Returns the JSON.</summary>
    public byte[] Encode() => JsonSerializer.SerializeToUtf8Bytes(this, HistoryJson.Default.HistoryRecord);
}

/// <summary>The state of a key before a change.</summary>
/// <param name="Version">Its version.</param>
/// <param name="ContentType">The media type of its value.</param>
/// <param name="Size">The length of its value in bytes.</param>
/// <param name="ExpiresAt">Its expiry time.</param>
/// <param name="Value">
/// The value, in a reply and in the stored records of format 10. Later records keep it under
/// <see cref="HistoryIndex.ValueKeyOf"/>, where it can expire.
/// </param>
/// <param name="SameValue">
/// True if only the media type or the expiry has changed. The value is then that of the next state, and not a copy which
/// could outlive that state's expiry.
/// </param>
/// <param name="Kept">Only in a reply: true if the client can get the value.</param>
public sealed record FormerState(
    string Version,
    string ContentType,
    int Size,
    DateTime? ExpiresAt = null,
    byte[]? Value = null,
    bool? SameValue = null,
    bool? Kept = null
);

/// <summary>A page of histories, as <c>/v1/history</c> shows it.</summary>
/// <param name="Now">The cluster's time.</param>
/// <param name="CompleteSince">
/// The time since which each change has a record with the right time; null if some keys have no history.
/// </param>
/// <param name="TimeJumpedAt">The time of the last <see cref="TimeJump"/>, unless older records are gone anyway.</param>
/// <param name="Keys">The histories.</param>
/// <param name="Next">The key after which the next page begins; null at the end.</param>
internal sealed record HistoryPage(
    DateTime Now,
    DateTime? CompleteSince,
    DateTime? TimeJumpedAt,
    List<KeyHistory> Keys,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.Never)] string? Next
);

/// <summary>The history of a key.</summary>
/// <param name="Key">The key.</param>
/// <param name="CompleteSince">The time since which each of its changes has a record.</param>
/// <param name="ValuesHidden">True if the client may not write the key, and so gets no former values.</param>
/// <param name="Records">The records, the newest first.</param>
internal sealed record KeyHistory(string Key, DateTime CompleteSince, bool? ValuesHidden, List<HistoryRecord> Records);

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull
)]
[JsonSerializable(typeof(DeploymentFence))]
[JsonSerializable(typeof(DeploymentList))]
[JsonSerializable(typeof(HistoryPage))]
internal sealed partial class HistoryJson : JsonSerializerContext;
