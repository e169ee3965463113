namespace Diststore.Client;

/// <summary>
/// The <c>Idempotency-Position</c> of one write: a position of the log from before its first attempt. With it, the
/// primary refuses an attempt that arrives after the write is forgotten. Not thread-safe.
/// </summary>
internal sealed class CallPosition(RecentPosition recent)
{
    private const string Header = "Idempotency-Position";

    private string? _value = recent.Value; // the primary refuses each attempt without one
    private bool _isRepeat;

    public void AddTo(HttpRequestMessage request)
    {
        request.Headers.TryAddWithoutValidation(Header, _value ?? "none");
        if (_isRepeat)
        {
            request.Headers.TryAddWithoutValidation("Idempotency-Repeat", "true");
        }
    }

    /// <summary>Records that the outcome of an attempt is unknown.</summary>
    public void OnUnknown() => _isRepeat = _value is not null;

    /// <summary>
    /// Takes the position of a response. Returns whether the write can be sent again with it: the primary has refused
    /// the former position, and all earlier attempts.
    /// </summary>
    public bool TryRenew(ServerResponse response, Problem? problem)
    {
        if (response.Header(Header) is not { } position)
        {
            return false;
        }

        recent.Update(position);
        if (problem?.Code != DiststoreProblem.OutdatedPosition || _isRepeat)
        {
            return false;
        }

        _value = position;
        return true;
    }
}

/// <summary>Keeps the position in the last response to a write of this client. Thread-safe.</summary>
internal sealed class RecentPosition(TimeProvider time)
{
    // The cluster remembers a write for 15 s more than a call may take. An older position could get outdated meanwhile.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

    private volatile Received? _last;

    /// <summary>The position; null if there is no recent one.</summary>
    public string? Value => _last is { } last && time.GetElapsedTime(last.Timestamp) < MaxAge ? last.Position : null;

    public void Update(string position) => _last = new Received(position, time.GetTimestamp());

    private sealed record Received(string Position, long Timestamp);
}
