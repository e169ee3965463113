namespace Diststore.Client;

/// <summary>Reads and deletes the histories of keys, for the command-line program.</summary>
internal sealed class Histories(CallRunner runner)
{
    private const string Path = "/v1/history";

    /// <summary>Reads the history of a key, or all pages of those with a prefix.</summary>
    public async Task<HistoryResponse> ReadAsync(string text, bool isKey, CancellationToken cancellationToken)
    {
        string target = isKey
            ? $"{Path}/{Keys.ToSegment(text)}"
            : $"{Path}?limit={ListOptions.MaxPageSize}&prefix={Keys.Escape(text)}";
        HistoryResponse all = await ReadPageAsync(target, cancellationToken).ConfigureAwait(false);
        for (string? after = all.Next; after is not null; )
        {
            HistoryResponse page = await ReadPageAsync($"{target}&after={Keys.Escape(after)}", cancellationToken)
                .ConfigureAwait(false);
            all.Keys.AddRange(page.Keys);
            Listings.CheckAdvances(page.Next, after);
            after = page.Next;
        }

        return all;
    }

    /// <summary>Returns a former state with its value, which a long one lacks in a history. It may be gone by now.</summary>
    public async Task<EntryBody> WithValueAsync(string key, EntryBody former, CancellationToken cancellationToken)
    {
        if (former is not { Kept: true, Value: null })
        {
            return former;
        }

        string target = $"{Path}/{Keys.ToSegment(key)}?version={former.Version}";
        HistoryResponse history = await ReadPageAsync(target, cancellationToken).ConfigureAwait(false);
        return history.Keys is [{ Records: [{ Former: { } whole }] }] ? whole : former with { Kept = false };
    }

    /// <summary>Reads the newest deployments that can have changed keys with a prefix.</summary>
    public Task<DeploymentsResponse> ReadDeploymentsAsync(
        string prefix,
        int limit,
        CancellationToken cancellationToken
    ) =>
        runner.RunJsonAsync(
            new Call(
                "deployments",
                HttpMethod.Get,
                $"/v1/deployments?limit={limit}&prefix={Keys.Escape(prefix)}",
                RetryCondition.Always
            ),
            ApiJson.Default.DeploymentsResponse,
            static (body, _) => body,
            cancellationToken
        );

    public Task ForgetAsync(string key, CancellationToken cancellationToken) =>
        runner.RunAsync<bool>(
            new Call("forget_history", HttpMethod.Delete, $"{Path}/{Keys.ToSegment(key)}", RetryCondition.Always),
            static (response, _) => response.Status == 204 ? new(true) : null,
            cancellationToken
        );

    private Task<HistoryResponse> ReadPageAsync(string target, CancellationToken cancellationToken) =>
        runner.RunJsonAsync(
            new Call("history", HttpMethod.Get, target, RetryCondition.Always),
            ApiJson.Default.HistoryResponse,
            static (body, _) => body,
            cancellationToken
        );
}
