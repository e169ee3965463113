using System.Diagnostics.CodeAnalysis;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Diststore.Client;

/// <summary>A key with its value.</summary>
public sealed class DiststoreEntry
{
    private readonly string? _valueError;

    /// <summary>Creates an entry, for example as the result of a mock.</summary>
    public DiststoreEntry(EntryInfo info, ReadOnlyMemory<byte> value)
        : this(info, value, valueError: null) { }

    internal DiststoreEntry(EntryInfo info, ReadOnlyMemory<byte> value, string? valueError)
    {
        Info = info;
        Value = value;
        _valueError = valueError;
    }

    /// <summary>The metadata.</summary>
    public EntryInfo Info { get; }

    /// <summary>The key.</summary>
    public string Key => Info.Key;

    /// <summary>The value.</summary>
    /// <exception cref="DiststoreRequestException">
    /// The entry is from a listing or a watch, and its key is paged, see <see cref="DiststoreProblem.PagedKey"/>.
    /// </exception>
    public ReadOnlyMemory<byte> Value => _valueError is null ? field : throw PagedKeyError(_valueError);

    /// <summary>The version for conditions, or null for a local-only entry.</summary>
    public EntryVersion? Version => Info.Version;

    /// <summary>The media type of the value.</summary>
    public string ContentType => Info.ContentType;

    /// <summary>Decodes the value as UTF-8. Invalid bytes become U+FFFD.</summary>
    public string GetText() => Encoding.UTF8.GetString(Value.Span);

    /// <summary>Deserializes the value from JSON.</summary>
    /// <param name="type">The metadata of the type, from a source-generated context.</param>
    /// <exception cref="JsonException">The value is not valid JSON for this type.</exception>
    public T? GetJson<T>(JsonTypeInfo<T> type)
    {
        ArgumentNullException.ThrowIfNull(type);
        return JsonSerializer.Deserialize(Value.Span, type);
    }

    /// <summary>Deserializes the value from JSON, with <see cref="JsonSerializerOptions.Web"/>.</summary>
    /// <exception cref="JsonException">The value is not valid JSON for this type.</exception>
    [RequiresUnreferencedCode(ReflectionJson.Warning)]
    [RequiresDynamicCode(ReflectionJson.Warning)]
    public T? GetJson<T>() => GetJson(ReflectionJson.TypeOf<T>(options: null));

    /// <summary>Deserializes the value from JSON, with the given serializer options.</summary>
    /// <exception cref="JsonException">The value is not valid JSON for this type.</exception>
    [RequiresUnreferencedCode(ReflectionJson.Warning)]
    [RequiresDynamicCode(ReflectionJson.Warning)]
    public T? GetJson<T>(JsonSerializerOptions? serializerOptions) =>
        GetJson(ReflectionJson.TypeOf<T>(serializerOptions));

    /// <summary>Returns the key and the version.</summary>
    public override string ToString() => $"{Key} ({Version?.ToString() ?? "local-only"})";

    private static DiststoreRequestException PagedKeyError(string detail) =>
        new($"The value cannot be read: {detail}.")
        {
            Failure = new Failure(FailureKind.NotEvaluated, detail)
            {
                ProblemCode = DiststoreProblem.PagedKey,
                Detail = detail,
            },
        };
}

/// <summary>A key with its value, deserialized from JSON.</summary>
/// <typeparam name="T">The type of the value.</typeparam>
public sealed class DiststoreEntry<T>
    where T : notnull
{
    /// <summary>Creates an entry, for example as the result of a mock.</summary>
    public DiststoreEntry(EntryInfo info, T value)
    {
        Info = info;
        Value = value;
    }

    /// <summary>The metadata.</summary>
    public EntryInfo Info { get; }

    /// <summary>The key.</summary>
    public string Key => Info.Key;

    /// <summary>The value.</summary>
    public T Value { get; }

    /// <summary>The version for conditions, or null for a local-only entry.</summary>
    public EntryVersion? Version => Info.Version;

    /// <summary>Returns the key and the version.</summary>
    public override string ToString() => $"{Key} ({Version?.ToString() ?? "local-only"})";
}
