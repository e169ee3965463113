using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>
/// The keys that a user means by a prefix. The Redis databases 1 to 15 are stored below <c>redis/</c>. A prefix that is
/// not empty reaches them only if it begins with that text, or with <c>--db</c>. The server deletes by the same rule.
/// </summary>
/// <param name="Prefix">The prefix of the stored keys.</param>
/// <param name="HidesDatabases">True if the keys below <c>redis/</c> are left out.</param>
internal sealed record KeySelection(string Prefix, bool HidesDatabases)
{
    private const string Reserved = DatabaseOption.Reserved;
    private const int StatusForbidden = 403;

    public static KeySelection Of(string prefix) =>
        new(prefix, HidesDatabases: prefix.Length > 0 && !IsReserved(prefix));

    /// <summary>Returns whether a key with <see cref="Prefix"/> is meant.</summary>
    public bool Includes(string key) => !HidesDatabases || !IsReserved(key);

    public async Task<KeyCount> CountAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        // Counts even if all keys are hidden, so that an outage or a wrong token is reported.
        KeyCount count = await client.CountAsync(Prefix, ReadOptions.Strong, cancellationToken);
        if (!Includes(Prefix))
        {
            return new KeyCount(0, 0);
        }

        if (HidesDatabases && Reserved.StartsWith(Prefix, StringComparison.Ordinal))
        {
            KeyCount hidden = await CountHiddenAsync(client, cancellationToken);

            // Keys can be added between the two counts.
            return new KeyCount(Math.Max(0, count.Keys - hidden.Keys), Math.Max(0, count.Bytes - hidden.Bytes));
        }

        return count;
    }

    private static async Task<KeyCount> CountHiddenAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        try
        {
            return await client.CountAsync(Reserved, ReadOptions.Strong, cancellationToken);
        }
        catch (DiststoreRequestException refusal) when (refusal.StatusCode == StatusForbidden)
        {
            // The access token has a prefix such as "reports/", so the first count had none of these keys either.
            return new KeyCount(0, 0);
        }
    }

    private static bool IsReserved(string key) => key.StartsWith(Reserved, StringComparison.Ordinal);
}
