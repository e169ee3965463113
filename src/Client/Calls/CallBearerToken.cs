namespace Diststore.Client;

/// <summary>
/// Keeps one bearer token for all attempts of a call. The cluster recognizes an idempotency key only together with the
/// same bearer token, so a retry with another bearer token could apply the write again.
/// </summary>
internal sealed class CallBearerToken
{
    private string? _bearerToken;
    private bool _isFetched;

    public async ValueTask<string?> GetAsync(DiststoreClientOptions options, CancellationToken cancellationToken)
    {
        if (!_isFetched)
        {
            if (options.TokenProvider is { } provider)
            {
                _bearerToken = await provider(cancellationToken).ConfigureAwait(false);
            }
            else
            {
                _bearerToken = options.Token;
            }

            _isFetched = true;
        }

        return _bearerToken;
    }
}
