using System.Globalization;
using System.Text;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>Writes that are applied atomically if all conditions hold. Not thread-safe.</summary>
/// <remarks>Each key can occur in at most one condition, and in at most one operation.</remarks>
public sealed class DiststoreTransaction
{
    /// <summary>The maximum number of conditions.</summary>
    public const int MaxConditions = 256;

    /// <summary>The maximum number of operations.</summary>
    public const int MaxOperations = 256;

    private readonly List<ConditionBody> _conditions = [];
    private readonly List<OperationBody> _operations = [];
    private readonly HashSet<string> _conditionKeys = [];
    private readonly HashSet<string> _operationKeys = [];

    /// <summary>Makes this transaction a part of a deployment, for the command-line program.</summary>
    internal DeploymentPartBody? Deployment { get; set; }

    /// <summary>Requires that the key has this version.</summary>
    public DiststoreTransaction IfVersion(string key, EntryVersion version)
    {
        version.ThrowIfDefault();
        return AddCondition(new ConditionBody(key, Version: version.ToString()));
    }

    /// <summary>
    /// Requires that the key has this value. Unlike a version, a value stays the same if only the expiry is changed.
    /// </summary>
    /// <remarks>
    /// The values of conditions count toward the server's <c>Limits:MaxValueBytes</c>, together with the written
    /// values.
    /// </remarks>
    public DiststoreTransaction IfValue(string key, ReadOnlyMemory<byte> value) =>
        AddCondition(new ConditionBody(key, Value: value));

    /// <summary>Requires that the key has this text as its value, in UTF-8.</summary>
    public DiststoreTransaction IfValue(string key, string text)
    {
        ArgumentNullException.ThrowIfNull(text);
        return IfValue(key, Encoding.UTF8.GetBytes(text));
    }

    /// <summary>Requires that the key exists.</summary>
    public DiststoreTransaction IfExists(string key) => AddCondition(new ConditionBody(key, Exists: true));

    /// <summary>Requires that the key does not exist.</summary>
    public DiststoreTransaction IfAbsent(string key) => AddCondition(new ConditionBody(key, Exists: false));

    /// <summary>Stores bytes.</summary>
    public DiststoreTransaction Put(
        string key,
        ReadOnlyMemory<byte> value,
        string? contentType = null,
        Expiry expiry = default
    ) => AddOperation(key, new OperationBody(Put: key, Value: value, ContentType: contentType), expiry);

    /// <summary>Stores text as UTF-8.</summary>
    public DiststoreTransaction Put(string key, string text, string? contentType = null, Expiry expiry = default)
    {
        ArgumentNullException.ThrowIfNull(text);
        return Put(key, Encoding.UTF8.GetBytes(text), contentType ?? MediaTypes.Text, expiry);
    }

    /// <summary>Deletes a key. A missing key is not a conflict.</summary>
    public DiststoreTransaction Delete(string key) => AddOperation(key, new OperationBody(Delete: key));

    /// <summary>Adds to a 64-bit integer. A value that is not an integer is a conflict.</summary>
    public DiststoreTransaction Increment(string key, long by = 1, TimeSpan? expiryIfCreated = null)
    {
        Expiry expiry = expiryIfCreated is { } timeToLive ? Expiry.After(timeToLive) : Expiry.Never;
        return AddOperation(key, new OperationBody(Add: key, By: by), expiry);
    }

    /// <summary>Changes or removes the expiry of a key. A missing key is a conflict.</summary>
    public DiststoreTransaction Touch(string key, Expiry expiry)
    {
        if (expiry == Expiry.Never)
        {
            return AddOperation(key, new OperationBody(Touch: key, Ttl: "none"));
        }

        return AddOperation(key, new OperationBody(Touch: key), expiry);
    }

    // The same transaction must always serialize to the same JSON. If two requests have the same idempotency key but
    // different bodies, the server refuses the second one.
    internal byte[] ToJson()
    {
        if (_conditions.Count + _operations.Count == 0)
        {
            throw new InvalidOperationException("The transaction must have a condition or an operation.");
        }

        var request = new TransactionRequest(_conditions, _operations, Deployment);
        return JsonSerializer.SerializeToUtf8Bytes(request, ApiJson.Default.TransactionRequest);
    }

    private DiststoreTransaction AddCondition(ConditionBody condition)
    {
        Add(_conditions, MaxConditions, _conditionKeys, condition.Key, condition);
        return this;
    }

    private DiststoreTransaction AddOperation(string key, OperationBody operation, Expiry expiry = default)
    {
        if (expiry.TimeToLiveText is { } seconds)
        {
            // Expiry gives the seconds as text, but the JSON must have them as a number.
            operation = operation with { Ttl = decimal.Parse(seconds, CultureInfo.InvariantCulture) };
        }

        Add(_operations, MaxOperations, _operationKeys, key, operation with { ExpiresAt = expiry.ExpiresAtText });
        return this;
    }

    /// <summary>
    /// Adds a condition or an operation to <paramref name="items"/>. Throws if that list is full, or already has an
    /// item for the key.
    /// </summary>
    private static void Add<T>(List<T> items, int maxItems, HashSet<string> usedKeys, string key, T item)
    {
        Keys.Check(key);
        if (items.Count == maxItems)
        {
            throw new InvalidOperationException(
                $"A transaction can have at most {MaxConditions} conditions and {MaxOperations} operations."
            );
        }

        if (!usedKeys.Add(key))
        {
            throw new ArgumentException(
                $"The key '{key}' is repeated. A transaction allows one condition and one operation for each key.",
                nameof(key)
            );
        }

        items.Add(item);
    }
}
