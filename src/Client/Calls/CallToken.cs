namespace Diststore.Client;

/// <summary>Keeps one token for all attempts of a call, because idempotency keys are scoped to the token.</summary>
internal sealed class CallToken
{
    private string? _token;
    private bool _isKnown;

    public async ValueTask<string?> GetAsync(DiststoreClientOptions options, CancellationToken cancellationToken)
    {
        if (!_isKnown)
        {
            _token = options.TokenProvider is { } provider
                ? await provider(cancellationToken).ConfigureAwait(false)
                : options.Token;
            _isKnown = true;
        }

        return _token;
    }
}
