using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Responses;

namespace Diststore.HttpApi.Requests;

/// <summary>The body of <c>POST /v1/transaction</c>.</summary>
internal sealed class TransactionBody
{
    public ConditionArray Conditions { get; init; } = [];
    public OperationArray Operations { get; init; } = [];
    public DeploymentBody? Deployment { get; init; }

    /// <summary>
    /// Converts a body to a transaction. Returns the error, or null. The decoded values are shorter than the body, so
    /// its reservation covers them if the caller drops the body before it awaits.
    /// </summary>
    public static ApiProblem? Read(byte[] body, int maxValueBytes, out Transaction? transaction)
    {
        transaction = null;
        if (!JsonBody.TryParse(body, out TransactionBody? request, out ApiProblem? error))
        {
            return error;
        }

        if (
            request.Operations.Any(operation => operation.Value?.Length > maxValueBytes)
            || request.Conditions.Any(condition => condition.Value?.Length > maxValueBytes)
        )
        {
            return ApiProblem.ValueTooLarge(maxValueBytes);
        }

        if (request.Operations.Count + request.Conditions.Count == 0)
        {
            return ApiProblem.BadRequest("the body: it has neither conditions nor operations");
        }

        DeploymentPart? part = request.Deployment?.ToPart();
        if (part?.FindError(request.Operations.Select(static operation => operation.Key!)) is { } problem)
        {
            return ApiProblem.BadRequest($"deployment: {problem}");
        }

        transaction = new Transaction(
            [.. request.Operations.Select(static operation => operation.ToWrite())],
            [.. request.Conditions.Select(static condition => condition.ToKeyCondition())],
            Deployment: part
        );
        return null;
    }
}

/// <summary>The <see cref="DeploymentPart"/> of a transaction.</summary>
internal sealed class DeploymentBody
{
    public required string Prefix { get; init; }
    public LogPosition After { get; init; }
    public LogPosition? Id { get; init; }
    public bool More { get; init; }
    public DeploymentNote Note { get; init; } = new();

    public DeploymentPart ToPart() => new(Prefix, After, Note, Id, More);
}

/// <summary>A condition of a transaction: the version or the value of a key, or whether it exists.</summary>
internal sealed class ConditionBody
{
    public string? Key { get; init; }
    public LogPosition? Version { get; init; }
    public bool? Exists { get; init; }
    public byte[]? Value { get; init; }

    /// <summary>Returns why the condition is invalid, or null.</summary>
    public string? Problem()
    {
        object?[] expected = [Version, Exists, Value];
        if (Key is null || expected.Count(static value => value is not null) != 1)
        {
            return "a condition needs a key, and exactly one of version, exists and value";
        }

        return KeyRules.FindError(Key);
    }

    public KeyCondition ToKeyCondition()
    {
        if (Value is not null)
        {
            return KeyCondition.HasValue(Key!, Value);
        }

        if (Version is { } version)
        {
            return new KeyCondition(Key!, Condition.Is(version));
        }

        return new KeyCondition(Key!, Exists == true ? Condition.Exists : Condition.Absent);
    }
}

/// <summary>
/// An operation of a transaction. Exactly one of <see cref="Put"/>, <see cref="Delete"/>, <see cref="Add"/> and
/// <see cref="Touch"/> is set, and holds the key. <see cref="Add"/> adds to a stored number. <see cref="Touch"/>
/// changes only the expiry.
/// </summary>
internal sealed class OperationBody
{
    public string? Put { get; init; }
    public string? Delete { get; init; }
    public string? Add { get; init; }
    public string? Touch { get; init; }
    public byte[]? Value { get; init; }
    public string? ContentType { get; init; }

    /// <summary>
    /// The time to live; <see cref="Timeout.InfiniteTimeSpan"/> for <c>"none"</c>, which removes the expiry.
    /// </summary>
    public TimeSpan? Ttl { get; init; }
    public DateTimeOffset? ExpiresAt { get; init; }

    /// <summary>The amount to add, if <see cref="Add"/> is set.</summary>
    public long? By { get; init; }

    internal string? Key => Put ?? Delete ?? Add ?? Touch;

    public string? Problem()
    {
        string?[] keys = [Put, Delete, Add, Touch];
        if (keys.Count(static key => key is not null) != 1)
        {
            return "an operation needs exactly one of put, delete, add and touch";
        }

        string? problem = KeyRules.FindError(Key!);
        problem ??= FindUnexpectedMember();
        problem ??= FindMissingMember();
        problem ??= FindInvalidMember();
        return problem;
    }

    public Write ToWrite()
    {
        TimeSpan? timeToLive = Ttl == Timeout.InfiniteTimeSpan ? null : Ttl;
        return new Write(
            Key!,
            Value,
            ContentType,
            timeToLive,
            ExpiresAt: ExpiresAt,
            Kind: GetKind(),
            Increment: By ?? 0
        );
    }

    private WriteKind GetKind()
    {
        if (Touch is not null)
        {
            return WriteKind.Touch;
        }

        return Add is not null ? WriteKind.Add : WriteKind.PutOrDelete;
    }

    private string? FindUnexpectedMember()
    {
        if (Put is null && Value is not null)
        {
            return "only put takes value";
        }

        if (Put is null && ContentType is not null)
        {
            return "only put takes contentType";
        }

        if (Add is null && By is not null)
        {
            return "only add takes by";
        }

        if (Put is null && Touch is null && ExpiresAt is not null)
        {
            return "only put and touch take expiresAt";
        }

        if (Delete is not null && Ttl is not null)
        {
            return "delete takes no ttl";
        }

        return null;
    }

    private string? FindMissingMember()
    {
        if (Put is not null && Value is null)
        {
            return "put needs value";
        }

        if (Add is not null && By is null)
        {
            return "add needs by";
        }

        if (Touch is not null && Ttl is null && ExpiresAt is null)
        {
            return "touch needs ttl or expiresAt";
        }

        return null;
    }

    private string? FindInvalidMember()
    {
        if (Ttl is not null && ExpiresAt is not null)
        {
            return "ttl and expiresAt cannot be combined";
        }

        if (Touch is null && Ttl == Timeout.InfiniteTimeSpan)
        {
            return "only touch takes ttl \"none\"; without ttl, a value does not expire";
        }

        return ContentType is null ? null : KnownHeaders.ProblemWithContentType(ContentType);
    }
}

/// <summary>The conditions of a transaction. No two of them may have the same key.</summary>
internal sealed class ConditionArray() : BoundedArray<ConditionBody>(Transaction.MaxConditions)
{
    protected override string? Problem(ConditionBody item)
    {
        if (item.Problem() is { } problem)
        {
            return problem;
        }

        bool isDuplicate = this.Any(other => other.Key == item.Key);
        return isDuplicate ? "another condition has the same key" : null;
    }
}

/// <summary>The operations of a transaction. No two of them may have the same key.</summary>
internal sealed class OperationArray() : BoundedArray<OperationBody>(Transaction.MaxOperations)
{
    protected override string? Problem(OperationBody item)
    {
        if (item.Problem() is { } problem)
        {
            return problem;
        }

        bool isDuplicate = this.Any(other => other.Key == item.Key);
        return isDuplicate ? "another operation has the same key" : null;
    }
}
