namespace Diststore.Client;

/// <summary>
/// The <c>Idempotency-Position</c> of one write: a log position from before the write's first attempt. The position
/// lets the primary recognize an attempt that arrives so late that the write's idempotency record may have expired. The
/// primary refuses such an attempt with <c>position-expired</c>. Not thread-safe.
/// </summary>
internal sealed class CallPosition(RecentPosition recent)
{
    private const string Header = "Idempotency-Position";

    // Null if the client has no recent position. The primary then refuses the attempt, and responds with a position.
    private string? _position = recent.Value;

    // True if an earlier attempt may have been applied, or may be applied later. _position must then stay the same.
    // With a newer position, the primary could not tell that the idempotency record of the earlier attempt has expired,
    // and would apply the write again.
    private bool _mayBeApplied;

    public void AddTo(HttpRequestMessage request)
    {
        request.Headers.TryAddWithoutValidation(Header, _position ?? "none");
        if (_mayBeApplied)
        {
            request.Headers.TryAddWithoutValidation("Idempotency-Repeat", "true");
        }
    }

    /// <summary>Records that the outcome of an attempt is unknown.</summary>
    public void OnUnknownOutcome()
    {
        // The primary refuses every attempt with the position "none", so such an attempt cannot have been applied.
        _mayBeApplied = _position is not null;
    }

    /// <summary>
    /// Stores the response's position in <see cref="RecentPosition"/>, for later writes. If the primary has refused
    /// this attempt's position as expired and no earlier attempt can have been applied, this write also adopts the
    /// response's position. The method then returns true, and the write can be sent again.
    /// </summary>
    public bool TryRenew(ServerResponse response, Problem? problem)
    {
        if (response.Header(Header) is not { } position)
        {
            return false;
        }

        recent.Update(position);
        if (problem?.Code != DiststoreProblem.PositionExpired || _mayBeApplied)
        {
            return false;
        }

        _position = position;
        return true;
    }
}

/// <summary>
/// Keeps the latest <c>Idempotency-Position</c> that this client has received in a response. Thread-safe.
/// </summary>
internal sealed class RecentPosition(TimeProvider time)
{
    // A new call uses a position of at most this age, so that the position does not expire during the call. A
    // position expires once a later idempotency record has expired. The primary keeps each record at least 15 s
    // longer than a call may take (see NodeSettings.ShortIdempotencyRetention in the server), and this age stays safely
    // below that margin.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

    private volatile Received? _last;

    /// <summary>The position; null if there is no recent one.</summary>
    public string? Value => _last is { } last && time.GetElapsedTime(last.Timestamp) < MaxAge ? last.Position : null;

    public void Update(string position) => _last = new Received(position, time.GetTimestamp());

    private sealed record Received(string Position, long Timestamp);
}
