using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;

namespace Diststore.Grains;

/// <summary>
/// Checks the requests of gateways. A gateway has checked its clients' requests already, but a node does not trust that
/// check. For instance, a key with a NUL character could address an internal row, and a malformed transaction would
/// crash the primary.
/// </summary>
/// <param name="maxValueBytes">The largest value that clients may write.</param>
internal sealed class GatewayRequests(int maxValueBytes)
{
    private const int MaxContentTypeLength = 255;
    private const int FingerprintBytes = 32; // a SHA-256
    private const int MaxGatewayNameLength = 255;

    // Far above any real time. The primary adds these times up, and the sum must not overflow.
    private static readonly TimeSpan MaxClientTime = TimeSpan.FromDays(1);

    /// <summary>Checks a key.</summary>
    /// <exception cref="ArgumentException">The key is invalid.</exception>
    public static void Check(string key)
    {
        if (KeyRules.FindError(key) is { } error)
        {
            throw new ArgumentException(error);
        }
    }

    /// <summary>Checks keys and their number.</summary>
    /// <exception cref="ArgumentException">There are too many keys, or a key is invalid.</exception>
    public static void Check(string[] keys, int max)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(keys.Length, max);
        foreach (string key in keys)
        {
            Check(key);
        }
    }

    /// <summary>Checks published messages, except for their size, which the primary limits.</summary>
    /// <exception cref="ArgumentException">A message has no channel.</exception>
    public static void Check(MessageRequest request)
    {
        Message?[] messages = request.Messages ?? [];
        if (messages.Any(static message => message?.Channel is null))
        {
            throw new ArgumentException("a message has no channel");
        }
    }

    /// <summary>Checks the statistics that a gateway reports.</summary>
    /// <exception cref="ArgumentException">The report is too large, or a number or a hot key is invalid.</exception>
    public static void Check(ProcessStats stats)
    {
        Check([.. stats.Keys.Select(static key => key.Key)], ProcessStats.MaxKeys);
        int keyCharacters = stats.Keys.Sum(static key => key.Key.Length);
        bool isTooLarge = keyCharacters > ProcessStats.MaxKeyCharacters || stats.Name.Length > MaxGatewayNameLength;
        if (isTooLarge || !HasOnlyFiniteNumbers(stats))
        {
            throw new ArgumentException("the report of the gateway is too large, or one of its numbers is not finite");
        }
    }

    /// <summary>Checks a value and its media type.</summary>
    /// <exception cref="ArgumentException">The value or the media type is invalid.</exception>
    public void Check(byte[]? value, string? contentType)
    {
        if (value?.Length > maxValueBytes)
        {
            throw new ArgumentException(
                $"the value has {value.Length} bytes, more than the limit of {maxValueBytes} (MaxValueBytes)"
            );
        }

        bool hasUnprintableCharacter = contentType.AsSpan().ContainsAnyExceptInRange(' ', '~');
        if (contentType?.Length > MaxContentTypeLength || hasUnprintableCharacter)
        {
            throw new ArgumentException(
                $"the media type takes at most {MaxContentTypeLength} printable ASCII characters"
            );
        }

        if (PagedValues.TreeOf(contentType) is not null)
        {
            throw new ArgumentException("only Redis commands can write the media type of a paged key");
        }
    }

    /// <summary>
    /// Checks a transaction, and returns it. Lowers <see cref="Transaction.MaxBytes"/> to this node's limit for values
    /// if necessary. The primary then enforces that limit on the values that the transaction produces.
    /// </summary>
    /// <exception cref="ArgumentException">The transaction is invalid.</exception>
    public Transaction Check(Transaction transaction)
    {
        CheckCounts(transaction);
        if (transaction.IdempotencyToken is { } token && !IsValidIdempotencyToken(token))
        {
            throw new ArgumentException("the idempotency token is not valid");
        }

        if (transaction.ClientTime < TimeSpan.Zero || transaction.ClientTime > MaxClientTime)
        {
            throw new ArgumentException("the time of the client's previous run is not valid");
        }

        if (transaction.Commands is { } commands && !IsValidRun(commands, transaction))
        {
            throw new ArgumentException("the run of commands is not valid");
        }

        foreach (KeyCondition condition in transaction.Conditions)
        {
            CheckCondition(condition);
        }

        foreach (Write operation in transaction.Operations)
        {
            CheckOperation(operation);
        }

        if (HasDuplicateKeys(transaction.Operations))
        {
            throw new ArgumentException("the transaction has two operations for one key");
        }

        return transaction.MaxBytes <= maxValueBytes ? transaction : transaction with { MaxBytes = maxValueBytes };
    }

    // The statistics are later written as JSON, which has no infinity and no NaN.
    private static bool HasOnlyFiniteNumbers(ProcessStats stats)
    {
        // A sum is finite only if all its parts are.
        RequestCounts rates = stats.Rates;
        double sumOfRates = rates.Reads + rates.Hits + rates.Writes + rates.Errors + rates.Bytes;
        double[] numbers = [sumOfRates, stats.KeyReads, stats.ReadSeconds ?? 0, stats.WriteSeconds ?? 0];
        return numbers.All(double.IsFinite) && stats.Keys.All(static key => double.IsFinite(key.Reads));
    }

    private static void CheckCounts(Transaction transaction)
    {
        int operations = transaction.Operations.Length;
        if (operations > Transaction.MaxOperations)
        {
            throw new ArgumentException(
                $"the transaction has {operations} operations, more than the limit of {Transaction.MaxOperations}"
            );
        }

        int conditions = transaction.Conditions.Length;
        if (conditions > Transaction.MaxConditions)
        {
            throw new ArgumentException(
                $"the transaction has {conditions} conditions, more than the limit of {Transaction.MaxConditions}"
            );
        }

        if (transaction.IsSingleKey && operations != 1)
        {
            throw new ArgumentException($"a write of a single key has one operation, not {operations}");
        }
    }

    private void CheckCondition(KeyCondition condition)
    {
        Check(condition.Key);
        Check(condition.Value, contentType: null);
        if (condition.Condition is null)
        {
            throw new ArgumentException("a condition is missing");
        }

        CheckVersions(condition.Condition);
    }

    private void CheckOperation(Write operation)
    {
        Check(operation.Key);
        Check(operation.Value, operation.ContentType);
        CheckVersions(operation.Condition);
        if (operation.TimeToLive < TimeSpan.Zero || operation.TimeToLive > Write.MaxTimeToLive)
        {
            throw new ArgumentException($"the time to live takes 0 to {Write.MaxTimeToLive.TotalDays} days");
        }
    }

    private static void CheckVersions(Condition? condition)
    {
        if (condition?.IfMatch is { Versions: null } || condition?.IfNoneMatch is { Versions: null })
        {
            throw new ArgumentException("a condition has no versions");
        }
    }

    // Most transactions have one operation. The check of Length avoids allocating a set for those.
    private static bool HasDuplicateKeys(Write[] operations) =>
        operations.Length > 1 && operations.DistinctBy(static operation => operation.Key).Count() < operations.Length;

    // A run is a transaction that has Redis commands instead of operations. The idempotency token of a run, if there is
    // one, must be short-lived.
    private bool IsValidRun(Command[] commands, Transaction run)
    {
        if (commands.Length == 0 || run.Operations.Length > 0)
        {
            return false;
        }

        if (run.IdempotencyToken is { IsShortLived: false })
        {
            return false;
        }

        if (run.RunLengths is { } lengths && !AreValidRunLengths(lengths, commands.Length))
        {
            return false;
        }

        return commands.All(IsValidWithParts) && run.KeyCount <= Command.MaxKeys + Transaction.MaxConditions;
    }

    private static bool AreValidRunLengths(int[] lengths, int commandCount) =>
        lengths.All(static length => length > 0) && lengths.Sum(static length => (long)length) == commandCount;

    // The parts of a command are the commands of a Redis transaction (MULTI). A part may not have parts of its own.
    private bool IsValidWithParts(Command command)
    {
        if (!IsValidCommand(command))
        {
            return false;
        }

        if (command.Parts is null)
        {
            return command.Versions is null;
        }

        // The keys of a transaction itself are the watched ones. Its work includes that of its parts.
        return (command.Versions?.Length ?? 0) == command.Keys.Length
            && command.Parts.All(part => IsValidCommand(part) && part.Parts is null && part.Work <= command.Work);
    }

    private bool IsValidCommand(Command? command)
    {
        if (command?.Arguments is null || command.Arguments.Length == 0 || command.Keys is null)
        {
            return false;
        }

        if (!Enum.IsDefined(command.Work) || command.Scope is { Database: < 0 } or { AllowedPrefix: null })
        {
            return false;
        }

        // An argument can be a key, and a key may be longer than maxValueBytes. So arguments up to Command.MaxBytes are
        // always allowed. A null argument makes the comparison false.
        return command.Arguments.All(argument => argument?.Length <= Math.Max(maxValueBytes, Command.MaxBytes))
            && command.Keys.All(static key => key is not null && KeyRules.FindError(key) is null);
    }

    private static bool IsValidIdempotencyToken(IdempotencyToken token) =>
        InternalKeys.IsWellFormedIdempotencyRecord(token.Key) && token.Fingerprint is { Length: FingerprintBytes };
}
