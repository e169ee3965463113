using System.Buffers;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;

namespace Diststore.Grains;

/// <summary>
/// Checks what gateways send. A gateway has checked its clients' requests already, but a node does not rely on that:
/// internal rows have keys with NUL, and a malformed transaction would end the primary.
/// </summary>
/// <param name="maxValueBytes">The largest value that clients may write.</param>
internal sealed class GatewayRequests(int maxValueBytes)
{
    private const int MaxContentTypeLength = 255;
    private const int FingerprintBytes = 32;
    private const int MaxNameLength = 255;

    private static readonly SearchValues<char> HexDigits = SearchValues.Create("0123456789abcdef");

    /// <summary>Checks a key.</summary>
    /// <exception cref="ArgumentException">The key is invalid.</exception>
    public static void Check(string key) => ThrowIf(KeyRules.FindError(key));

    /// <summary>Checks keys and their number.</summary>
    /// <exception cref="ArgumentException">There are too many, or one is invalid.</exception>
    public static void Check(string[] keys, int max)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(keys.Length, max);
        Array.ForEach(keys, Check);
    }

    /// <summary>Checks messages. The primary limits their size.</summary>
    /// <exception cref="ArgumentException">One has no channel.</exception>
    public static void Check(MessageRequest request) =>
        ThrowIf(
            request.Messages?.Any(static message => message?.Channel is null) == true
                ? "a message has no channel"
                : null
        );

    /// <summary>Checks the report of a gateway.</summary>
    /// <exception cref="ArgumentException">It is too large, or a key is invalid.</exception>
    public static void Check(ProcessStats activity)
    {
        Check([.. activity.Keys.Select(static key => key.Key)], ProcessStats.MaxKeys);
        bool isValid =
            activity.Keys.Sum(static key => key.Key.Length) <= ProcessStats.MaxKeyCharacters
            && activity.Name.Length <= MaxNameLength
            && IsNumber(activity.Rates)
            && activity
                .Keys.Select(static key => key.Reads)
                .Append(activity.KeyReads)
                .Append(activity.ReadSeconds ?? 0)
                .Append(activity.WriteSeconds ?? 0)
                .All(double.IsFinite);
        ThrowIf(isValid ? null : "the report of the gateway is too large, or one of its numbers is not finite");
    }

    // JSON has no infinite numbers. A sum is finite only if all its parts are.
    private static bool IsNumber(in RequestCounts rates) =>
        double.IsFinite(rates.Reads + rates.Hits + rates.Writes + rates.Errors + rates.Bytes);

    /// <summary>Checks a value and its media type.</summary>
    /// <exception cref="ArgumentException">One of them is invalid.</exception>
    public void Check(byte[]? value, string? contentType) =>
        ThrowIf(
            value?.Length > maxValueBytes
                ? $"the value has {value.Length} bytes, more than the limit of {maxValueBytes} (MaxValueBytes)"
            : contentType?.Length > MaxContentTypeLength || contentType.AsSpan().ContainsAnyExceptInRange(' ', '~')
                ? $"the media type takes at most {MaxContentTypeLength} printable ASCII characters"
            : null
        );

    /// <summary>Checks a transaction. Returns it with a limit for the resulting values.</summary>
    /// <exception cref="ArgumentException">It is invalid.</exception>
    public Transaction Check(Transaction transaction)
    {
        Write[] operations = transaction.Operations;
        ThrowIf(
            operations.Length > Transaction.MaxOperations
                ? $"the transaction has {operations.Length} operations, more than the limit of {Transaction.MaxOperations}"
            : transaction.Conditions.Length > Transaction.MaxConditions
                ? $"the transaction has {transaction.Conditions.Length} conditions, more than the limit of {Transaction.MaxConditions}"
            : transaction.IsSingleKey && operations.Length != 1
                ? $"a write of a single key has one operation, not {operations.Length}"
            : transaction.IdempotencyToken is { } token && !IsValid(token) ? "the idempotency token is not valid"
            : transaction.Commands is { } commands && !IsRun(commands, transaction) ? "the run of commands is not valid"
            : null
        );
        foreach (KeyCondition condition in transaction.Conditions)
        {
            Check(condition.Key);
            Check(condition.Value, contentType: null);
            ThrowIf(condition.Condition is null ? "a condition is missing" : FindError(condition.Condition));
        }

        foreach (Write operation in operations)
        {
            Check(operation.Key);
            Check(operation.Value, operation.ContentType);
            ThrowIf(
                FindError(operation.Condition)
                    ?? (
                        operation.TimeToLive < TimeSpan.Zero || operation.TimeToLive > Write.MaxTimeToLive
                            ? $"the time to live takes 0 to {Write.MaxTimeToLive.TotalDays} days"
                            : null
                    )
            );
        }

        // Most transactions have one operation, and a limit that fits. They need no set and no copy.
        ThrowIf(
            operations.Length > 1
            && operations.DistinctBy(static operation => operation.Key).Count() < operations.Length
                ? "the transaction has two operations for one key"
                : null
        );
        return transaction.MaxBytes <= maxValueBytes ? transaction : transaction with { MaxBytes = maxValueBytes };
    }

    private bool IsRun(Command[] commands, Transaction run) =>
        commands.Length > 0
        && run is { Operations: [], IdempotencyToken: null or { IsShortLived: true } }
        && commands.All(command =>
            IsValid(command) && (command.Parts?.All(part => IsValid(part) && part.Parts is null) ?? true)
        )
        && run.KeyCount <= Command.MaxKeys + Transaction.MaxConditions;

    // A key may be longer than the largest value.
    private bool IsValid(Command? command) =>
        command is { Arguments: [_, ..], Keys: not null }
        && command.Arguments.All(argument => argument?.Length <= Math.Max(maxValueBytes, Command.MaxBytes))
        && command.Keys.All(static key => key is not null && KeyRules.FindError(key) is null);

    private static bool IsValid(IdempotencyToken token) =>
        InternalKeys.IsIdempotencyRecord(token.Key)
        && !token.Key.AsSpan(1).ContainsAnyExcept(HexDigits)
        && token.Fingerprint is { Length: FingerprintBytes };

    private static string? FindError(Condition? condition) =>
        condition is null or { IfMatch: null or { Versions: not null }, IfNoneMatch: null or { Versions: not null } }
            ? null
            : "a condition has no versions";

    private static void ThrowIf(string? error)
    {
        if (error is not null)
        {
            throw new ArgumentException(error);
        }
    }
}
