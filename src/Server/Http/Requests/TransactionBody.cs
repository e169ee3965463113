using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;
using Diststore.Server.Limits;

namespace Diststore.Server.Http.Requests;

/// <summary>The body of <c>POST /v1/transaction</c>.</summary>
internal sealed class TransactionBody
{
    public ConditionArray Conditions { get; init; } = [];
    public OperationArray Operations { get; init; } = [];

    /// <summary>Converts a body. Returns the error, or null. <paramref name="lease"/> holds the values.</summary>
    public static ApiProblem? Read(byte[] body, int maxValueBytes, MemoryLease lease, out Transaction? transaction)
    {
        transaction = null;

        // Four characters of Base64 become three bytes.
        if (!lease.TryAcquire(body.Length / 4 * 3))
        {
            return ApiProblem.Busy;
        }

        if (!JsonBody.TryParse(body, out TransactionBody? request, out ApiProblem? error))
        {
            return error;
        }

        if (
            request.Operations.Any(operation => operation.Value?.Length > maxValueBytes)
            || request.Conditions.Any(condition => condition.Value?.Length > maxValueBytes)
        )
        {
            return ApiProblem.TooLarge(maxValueBytes);
        }

        if (request.Operations.Count + request.Conditions.Count == 0)
        {
            return ApiProblem.BadRequest("the body: it has neither conditions nor operations");
        }

        transaction = new Transaction(
            [.. request.Operations.Select(static operation => operation.ToWrite())],
            [.. request.Conditions.Select(static condition => condition.ToKeyCondition())]
        );
        return null;
    }
}

/// <summary>A condition of a transaction: the version or the value of a key, or whether it exists.</summary>
internal sealed class ConditionBody
{
    public string? Key { get; init; }
    public LogPosition? Version { get; init; }
    public bool? Exists { get; init; }
    public byte[]? Value { get; init; }

    public string? Problem()
    {
        object?[] expected = [Version, Exists, Value];
        return Key is null || expected.Count(static value => value is not null) != 1
            ? "a condition needs a key, and exactly one of version, exists and value"
            : KeyRules.FindError(Key);
    }

    public KeyCondition ToKeyCondition() =>
        Value is not null
            ? KeyCondition.HasValue(Key!, Value)
            : new KeyCondition(
                Key!,
                Version is { } version ? Condition.Is(version)
                    : Exists == true ? Condition.Exists
                    : Condition.Absent
            );
}

/// <summary>An operation of a transaction. Exactly one of the first four members is set, to the key.</summary>
internal sealed class OperationBody
{
    public string? Put { get; init; }
    public string? Delete { get; init; }
    public string? Add { get; init; }
    public string? Touch { get; init; }
    public byte[]? Value { get; init; }
    public string? ContentType { get; init; }
    public TimeSpan? Ttl { get; init; }
    public DateTimeOffset? ExpiresAt { get; init; }
    public long? By { get; init; }

    internal string? Key => Put ?? Delete ?? Add ?? Touch;

    public string? Problem()
    {
        string?[] keys = [Put, Delete, Add, Touch];
        return keys.Count(static key => key is not null) != 1
                ? "an operation needs exactly one of put, delete, add and touch"
            : KeyRules.FindError(Key!) is { } problem ? problem
            : Put is null && Value is not null ? "only put takes value"
            : Put is null && ContentType is not null ? "only put takes contentType"
            : Add is null && By is not null ? "only add takes by"
            : Put is null && Touch is null && ExpiresAt is not null ? "only put and touch take expiresAt"
            : Delete is not null && Ttl is not null ? "delete takes no ttl"
            : Put is not null && Value is null ? "put needs value"
            : Add is not null && By is null ? "add needs by"
            : Touch is not null && Ttl is null && ExpiresAt is null ? "touch needs ttl or expiresAt"
            : Ttl is not null && ExpiresAt is not null ? "ttl and expiresAt cannot be combined"
            : Touch is null && Ttl == Timeout.InfiniteTimeSpan
                ? "only touch takes ttl \"none\"; without ttl, a value does not expire"
            : ContentType is null ? null
            : KnownHeaders.ProblemWithContentType(ContentType);
    }

    public Write ToWrite() =>
        new(
            Key!,
            Value,
            ContentType,
            Ttl == Timeout.InfiniteTimeSpan ? null : Ttl,
            ExpiresAt: ExpiresAt,
            Kind: Touch is not null ? WriteKind.Touch
                : Add is not null ? WriteKind.Add
                : WriteKind.PutOrDelete,
            Increment: By ?? 0
        );
}

/// <summary>The conditions of a transaction, each with a key of its own.</summary>
internal sealed class ConditionArray() : BoundedArray<ConditionBody>(Transaction.MaxConditions)
{
    protected override string? Problem(ConditionBody item) =>
        item.Problem() ?? (this.Any(other => other.Key == item.Key) ? "another condition has the same key" : null);
}

/// <summary>The operations of a transaction, each with a key of its own.</summary>
internal sealed class OperationArray() : BoundedArray<OperationBody>(Transaction.MaxOperations)
{
    protected override string? Problem(OperationBody item) =>
        item.Problem() ?? (this.Any(other => other.Key == item.Key) ? "another operation has the same key" : null);
}
