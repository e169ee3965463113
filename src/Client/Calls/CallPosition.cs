namespace Diststore.Client;

/// <summary>
/// The <c>Idempotency-Position</c> of one write: a position of the log from before its first attempt. With it, the
/// primary refuses an attempt that arrives after the write's idempotency record has expired. Not thread-safe.
/// </summary>
internal sealed class CallPosition(RecentPosition recent)
{
    private const string Header = "Idempotency-Position";

    // Null if the client has no recent position. The primary then refuses the attempt, and responds with a position.
    private string? _position = recent.Value;

    // True if an earlier attempt may have been applied, or may still be. The position must then stay the same. With a
    // newer one, the primary could not tell that the record of that attempt has expired, and would apply the write
    // again.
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
    /// Passes the position in a response to <see cref="RecentPosition"/>, for later writes. If the primary has refused
    /// this attempt as outdated and no earlier attempt can have been applied, this write also adopts that position. The
    /// method then returns true, and the write can be sent again.
    /// </summary>
    public bool TryRenew(ServerResponse response, Problem? problem)
    {
        if (response.Header(Header) is not { } position)
        {
            return false;
        }

        recent.Update(position);
        if (problem?.Code != DiststoreProblem.OutdatedPosition || _mayBeApplied)
        {
            return false;
        }

        _position = position;
        return true;
    }
}

/// <summary>Keeps the position in the last response to a write of this client. Thread-safe.</summary>
internal sealed class RecentPosition(TimeProvider time)
{
    // The primary refuses a position as outdated once idempotency records that were written after it have expired. It
    // keeps a record at least 15 s longer than a call may take. So a position stays valid for a whole call if it is
    // less than 15 s old when the call begins. This limit is 10 s, to stay safely below those 15 s.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

    private volatile Received? _last;

    /// <summary>The position; null if there is no recent one.</summary>
    public string? Value => _last is { } last && time.GetElapsedTime(last.Timestamp) < MaxAge ? last.Position : null;

    public void Update(string position) => _last = new Received(position, time.GetTimestamp());

    private sealed record Received(string Position, long Timestamp);
}
