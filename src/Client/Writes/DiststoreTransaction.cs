using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>Writes that are applied atomically if all conditions hold. Not thread-safe.</summary>
/// <remarks>Each key can occur in one condition and in one operation.</remarks>
public sealed class DiststoreTransaction
{
    /// <summary>The maximum number of conditions.</summary>
    public const int MaxConditions = 64;

    /// <summary>The maximum number of operations.</summary>
    public const int MaxOperations = 64;

    private readonly List<Action<Utf8JsonWriter>> _conditions = [];
    private readonly List<Action<Utf8JsonWriter>> _operations = [];
    private readonly HashSet<string> _conditionKeys = new(StringComparer.Ordinal);
    private readonly HashSet<string> _operationKeys = new(StringComparer.Ordinal);

    /// <summary>Requires that the key has this version.</summary>
    public DiststoreTransaction IfVersion(string key, EntryVersion version)
    {
        _ = version.ToEntityTag();
        return Condition(key, json => json.WriteString("version", version.ToString()));
    }

    /// <summary>
    /// Requires that the key has this value. Unlike a version, a value stays the same if only the expiry is changed.
    /// </summary>
    /// <remarks>
    /// The values of conditions count toward the server's <c>Limits:MaxValueBytes</c>, together with the written values.
    /// </remarks>
    public DiststoreTransaction IfValue(string key, ReadOnlyMemory<byte> value) => Condition(key, json => json.WriteBase64String("value", value.Span));

    /// <summary>Requires that the key has this text as its value, in UTF-8.</summary>
    public DiststoreTransaction IfValue(string key, string text)
    {
        ArgumentNullException.ThrowIfNull(text);
        return IfValue(key, Encoding.UTF8.GetBytes(text));
    }

    /// <summary>Requires that the key exists.</summary>
    public DiststoreTransaction IfExists(string key) => Condition(key, static json => json.WriteBoolean("exists", true));

    /// <summary>Requires that the key does not exist.</summary>
    public DiststoreTransaction IfAbsent(string key) => Condition(key, static json => json.WriteBoolean("exists", false));

    /// <summary>Stores bytes.</summary>
    public DiststoreTransaction Put(string key, ReadOnlyMemory<byte> value, string? contentType = null, Expiry expiry = default) =>
        Operation("put", key, json =>
        {
            json.WriteBase64String("value", value.Span);
            if (contentType is not null)
            {
                json.WriteString("contentType", contentType);
            }

            WriteExpiry(json, expiry);
        });

    /// <summary>Stores text as UTF-8.</summary>
    public DiststoreTransaction Put(string key, string text, string? contentType = null, Expiry expiry = default)
    {
        ArgumentNullException.ThrowIfNull(text);
        return Put(key, Encoding.UTF8.GetBytes(text), contentType ?? MediaTypes.Text, expiry);
    }

    /// <summary>Deletes a key. A missing key is not a conflict.</summary>
    public DiststoreTransaction Delete(string key) => Operation("delete", key, static _ => { });

    /// <summary>Adds to a 64-bit integer. A value that is not an integer is a conflict.</summary>
    public DiststoreTransaction Increment(string key, long by = 1, TimeSpan? expiryIfCreated = null)
    {
        Expiry expiry = expiryIfCreated is { } timeToLive ? Expiry.After(timeToLive) : Expiry.Never;
        return Operation("add", key, json =>
        {
            json.WriteNumber("by", by);
            WriteExpiry(json, expiry);
        });
    }

    /// <summary>Changes or removes the expiry of a key. A missing key is a conflict.</summary>
    public DiststoreTransaction Touch(string key, Expiry expiry) => Operation("touch", key, json =>
    {
        if (expiry == Expiry.Never)
        {
            json.WriteString("ttl", "none");
        }

        WriteExpiry(json, expiry);
    });

    // Deterministic: the server compares the bodies of requests with the same idempotency key.
    internal byte[] ToJson()
    {
        if (_conditions.Count + _operations.Count == 0)
        {
            throw new InvalidOperationException("The transaction must have a condition or an operation.");
        }

        var buffer = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(buffer))
        {
            json.WriteStartObject();
            Write(json, "conditions", _conditions);
            Write(json, "operations", _operations);
            json.WriteEndObject();
        }

        return buffer.WrittenSpan.ToArray();
    }

    private static void Write(Utf8JsonWriter json, string name, List<Action<Utf8JsonWriter>> parts)
    {
        json.WriteStartArray(name);
        foreach (Action<Utf8JsonWriter> part in parts)
        {
            json.WriteStartObject();
            part(json);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    private static void WriteExpiry(Utf8JsonWriter json, Expiry expiry)
    {
        if (expiry.Seconds is { } seconds)
        {
            json.WriteNumber("ttl", decimal.Parse(seconds, CultureInfo.InvariantCulture));
        }
        else if (expiry.Timestamp is { } time)
        {
            json.WriteString("expiresAt", time);
        }
    }

    private DiststoreTransaction Condition(string key, Action<Utf8JsonWriter> write)
    {
        Add(_conditions, MaxConditions, _conditionKeys, key, json =>
        {
            json.WriteString("key", key);
            write(json);
        });
        return this;
    }

    private DiststoreTransaction Operation(string name, string key, Action<Utf8JsonWriter> write)
    {
        Add(_operations, MaxOperations, _operationKeys, key, json =>
        {
            json.WriteString(name, key);
            write(json);
        });
        return this;
    }

    private static void Add(List<Action<Utf8JsonWriter>> parts, int max, HashSet<string> keys, string key, Action<Utf8JsonWriter> part)
    {
        Keys.Check(key);
        if (parts.Count == max)
        {
            throw new InvalidOperationException($"A transaction can have at most {MaxConditions} conditions and {MaxOperations} operations.");
        }

        if (!keys.Add(key))
        {
            throw new ArgumentException($"The transaction already has a condition or an operation of this kind for the key '{key}'.", nameof(key));
        }

        parts.Add(part);
    }
}
