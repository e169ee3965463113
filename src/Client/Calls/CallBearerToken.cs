namespace Diststore.Client;

/// <summary>Keeps one bearer token for all attempts of a call, because idempotency keys are scoped to it.</summary>
internal sealed class CallBearerToken
{
    private string? _token;
    private bool _isKnown;

    public async ValueTask<string?> GetAsync(DiststoreClientOptions options, CancellationToken cancellationToken)
    {
        if (!_isKnown)
        {
            if (options.TokenProvider is { } provider)
            {
                _token = await provider(cancellationToken).ConfigureAwait(false);
            }
            else
            {
                _token = options.Token;
            }

            _isKnown = true;
        }

        return _token;
    }
}
