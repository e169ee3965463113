using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;

namespace Diststore.Fuzz;

/// <summary>The parser of JSON request bodies.</summary>
internal static class JsonTargets
{
    private const int MaxValueBytes = 4096;

    /// <summary>
    /// A list of keys to read, or a transaction. The .NET client writes a transaction with the same meaning, and the
    /// parser reads that one too.
    /// </summary>
    public static bool ParseBody(byte[] input)
    {
        bool areKeys = MultiGetBody.TryRead(input, out string[]? keys, out ApiProblem? error);
        Assert.Equal(areKeys, error is null);
        if (areKeys)
        {
            Assert.InRange(keys!.Length, 0, MultiGetRequest.MaxKeys);
            Assert.All(keys, static key => Assert.Null(KeyRules.FindError(key)));
            return true;
        }

        if (Read(input) is not { } transaction)
        {
            return false;
        }

        Transaction? same = Read(Written(transaction));
        Assert.Equal(transaction.Conditions.Select(Describe), same?.Conditions.Select(Describe));
        Assert.Equal(transaction.Operations.Select(Describe), same?.Operations.Select(Describe));
        return true;
    }

    private static Transaction? Read(byte[] body)
    {
        ApiProblem? error = TransactionBody.Read(body, MaxValueBytes, out Transaction? transaction);
        Assert.True(error is null != transaction is null, "a body is either read or refused");
        Assert.InRange(error?.Status ?? 400, 400, 499);
        return transaction;
    }

    private static byte[] Written(Transaction transaction)
    {
        var written = new Client.DiststoreTransaction();
        foreach ((string key, Condition condition, byte[]? value) in transaction.Conditions)
        {
            _ = condition switch
            {
                _ when value is not null => written.IfValue(key, value),
                _ when condition == Condition.Exists => written.IfExists(key),
                _ when condition == Condition.Absent => written.IfAbsent(key),
                _ => written.IfVersion(key, Client.EntryVersion.Parse($"{condition.IfMatch!.Versions.Single()}")),
            };
        }

        foreach (Write write in transaction.Operations)
        {
            Client.Expiry expiry = write switch
            {
                { TimeToLive: { } timeToLive } => Client.Expiry.After(timeToLive),
                { ExpiresAt: { } at } => Client.Expiry.At(at),
                _ => Client.Expiry.Never,
            };
            _ = write switch
            {
                { Kind: WriteKind.Touch } => written.Touch(write.Key, expiry),
                { Kind: WriteKind.Add } => written.Increment(write.Key, write.Increment, write.TimeToLive),
                { Value: null } => written.Delete(write.Key),
                _ => written.Put(write.Key, write.Value, write.ContentType, expiry),
            };
        }

        return written.ToJson();
    }

    private static string Describe(KeyCondition condition) =>
        $"{condition.Key} {condition.Condition.IfMatch?.Any} {condition.Condition.IfNoneMatch?.Any} "
        + string.Join(' ', condition.Condition.IfMatch?.Versions ?? [])
        + (condition.Value is null ? "" : Convert.ToHexString(condition.Value) + ".");

    // The client writes times in milliseconds.
    private static string Describe(Write write) =>
        $"{write.Kind} {write.Key} {write.Increment} {write.ContentType} {write.TimeToLive?.Ticks} "
        + $"{write.ExpiresAt?.ToUnixTimeMilliseconds()} {(write.Value is null ? "" : Convert.ToHexString(write.Value) + ".")}";
}
