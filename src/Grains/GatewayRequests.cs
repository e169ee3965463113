using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Writes;

namespace Diststore.Grains;

/// <summary>
/// Checks the requests of gateways. A gateway has checked its clients' requests already, but a node does not trust that
/// check. For instance, a key with a NUL character could address a system key, and a malformed transaction would crash
/// the primary. Without an engine, only transactions are valid.
/// </summary>
internal sealed class GatewayRequests(int maxValueBytes, ICommandEngine? engine)
{
    private const int FingerprintBytes = 32; // a SHA-256
    private const int MaxGatewayNameLength = 255;
    private const int MaxStatusCharacters = 16 * 1024;

    // Besides its longest value, a request may have this many times the bytes that its arguments may have. The factor
    // is needed because a request holds more than its arguments: for instance, each key a second time as a string.
    private const long SizeFactor = 8;

    // Far above any real time. The primary adds these times up, and the sum must not overflow.
    private static readonly TimeSpan MaxExpectedCost = TimeSpan.FromDays(1);

    /// <exception cref="ArgumentException">The key is invalid.</exception>
    public static void Check(string key)
    {
        if (KeyRules.FindError(key) is { } error)
        {
            throw new ArgumentException(error);
        }
    }

    /// <exception cref="ArgumentException">There are too many keys, or a key is invalid.</exception>
    public static void Check(string[] keys, int max)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(keys.Length, max);
        foreach (string key in keys)
        {
            Check(key);
        }
    }

    /// <exception cref="ArgumentException">A text is missing, or the report is too large.</exception>
    public static void Check(GatewayStatus status)
    {
        IEnumerable<string> limits = status.Limits?.Keys.Concat(status.Limits.Values) ?? [];
        string?[] texts = [status.Name, status.Url, status.Version, .. status.Nodes, .. status.Warnings, .. limits];
        bool isTooLarge = texts.Sum(static text => 1 + text?.Length) > MaxStatusCharacters;
        if (texts.Contains(null) || isTooLarge || status.Name.Length > MaxGatewayNameLength)
        {
            throw new ArgumentException("the state of the gateway is incomplete or too large");
        }
    }

    /// <exception cref="ArgumentException">The report is too large, or a number or a hot key is invalid.</exception>
    public static void Check(ProcessStats stats)
    {
        Check([.. stats.Keys.Select(static key => key.Key)], ProcessStats.MaxKeys);
        int keyCharacters = stats.Keys.Sum(static key => key.Key.Length);
        bool isTooLarge = keyCharacters > ProcessStats.MaxKeyCharacters || stats.Name.Length > MaxGatewayNameLength;
        SlowCommand[] slow = stats.Commands?.SlowCommands ?? [];
        isTooLarge |= slow.Length > CommandStats.MaxSlow;
        isTooLarge |= slow.Any(static command =>
            command.Name.Length + (command.Key?.Length ?? 0) > 2 * KeyRules.MaxBytes
        );
        if (isTooLarge || !HasOnlyFiniteNumbers(stats))
        {
            throw new ArgumentException("the report of the gateway is too large, or one of its numbers is not finite");
        }
    }

    /// <summary>
    /// Returns a refusal if a checked request is too large for this node, and otherwise null. This is no exception,
    /// because a gateway with a higher limit would then avoid this node.
    /// </summary>
    public WriteResult? RefusalIfTooLarge(CommandRequest request, string node)
    {
        bool isTooLarge = request.Pipelines is [[Transaction transaction]]
            ? transaction.Operations.Any(write => write.Value?.Length > maxValueBytes)
                || transaction.Conditions.Any(condition => condition.Value?.Length > maxValueBytes)
            : request.SizeBytes > maxValueBytes + (SizeFactor * MaxArgumentBytes(request));
        return isTooLarge
            ? new WriteResult(
                WriteOutcome.TooLarge,
                Version: default,
                node,
                $"the nodes take values of at most {maxValueBytes} bytes (Limits:MaxValueBytes)"
            )
            : null;
    }

    private static int MaxArgumentBytes(CommandRequest request) =>
        request.IsLarge ? Command.MaxLargeBytes : Command.MaxBytes;

    /// <summary>
    /// Checks a write, and returns it. Lowers <see cref="CommandRequest.MaxBytes"/> to this node's limit for values if
    /// necessary. The primary then enforces that limit on the values that the write produces.
    /// </summary>
    /// <exception cref="ArgumentException">The write is invalid.</exception>
    public CommandRequest Check(CommandRequest request)
    {
        if (
            !IsValidIdempotencyToken(request.IdempotencyToken)
            || !IsValidIdempotencyToken(request.IdempotencyToken?.Guard)
        )
        {
            throw new ArgumentException("the idempotency token is not valid");
        }

        if (!IsValid(request))
        {
            throw new ArgumentException("the commands are not valid");
        }

        return request.MaxBytes <= maxValueBytes ? request : request with { MaxBytes = maxValueBytes };
    }

    /// <summary>Checks a request like a write, and that it has only queries.</summary>
    public CommandRequest CheckQuery(CommandRequest request)
    {
        request = Check(request);
        return request.Commands.All(static command => command.IsQuery)
            ? request
            : throw new ArgumentException("a command of the query can write");
    }

    // The statistics are later written as JSON, which has no infinity and no NaN.
    private static bool HasOnlyFiniteNumbers(ProcessStats stats)
    {
        // A sum is finite only if all its parts are.
        RequestCounts rates = stats.Rates;
        double sumOfRates = rates.Reads + rates.Hits + rates.Writes + rates.Errors + rates.Bytes;
        sumOfRates += stats.ProcessorCores ?? 0;
        double[] numbers = [sumOfRates, stats.KeyRequests, stats.ReadSeconds ?? 0, stats.WriteSeconds ?? 0];
        return numbers.All(double.IsFinite) && stats.Keys.All(static key => double.IsFinite(key.Requests));
    }

    // The commands are checked first, because the properties of a malformed command throw.
    private bool IsValid(CommandRequest request)
    {
        if (!Array.TrueForAll(request.Pipelines, IsValid))
        {
            return false;
        }

        Check([.. request.ListKeys()], request.IsLarge ? Command.MaxLargeKeys : Command.MaxKeys);
        string[] confirmed = request.Confirmed ?? [];
        bool isTokenAllowed = request.IdempotencyToken switch
        {
            { Fingerprint: not null } => request.Pipelines is [[Transaction]],
            var random => random is not { IsShortLived: false },
        };
        return isTokenAllowed
            && request is { IsLarge: false } or { Pipelines: [[_]] }
            && request.ExpectedCost >= TimeSpan.Zero
            && request.ExpectedCost <= MaxExpectedCost
            && confirmed.Length <= Command.MaxKeys
            && confirmed.All(SystemKeys.IsWellFormedIdempotencyRecord);
    }

    private bool IsValid(Command[]? pipeline) =>
        pipeline is [Transaction transaction]
            ? transaction.IsWellFormed
            : pipeline is [_, ..] && engine is not null && Array.TrueForAll(pipeline, engine.IsValid);

    private static bool IsValidIdempotencyToken(IdempotencyToken? token) =>
        token is null
        || (
            SystemKeys.IsWellFormedIdempotencyRecord(token.Key)
            && token.Fingerprint is null or { Length: FingerprintBytes }
        );
}
