namespace Diststore.Client;

/// <summary>
/// The <c>Idempotency-Position</c> of one write: a position of the log from before its first attempt. With it, the
/// primary refuses an attempt that arrives after the write's idempotency record has expired. Not thread-safe.
/// </summary>
internal sealed class CallPosition(RecentPosition recent)
{
    private const string Header = "Idempotency-Position";

    // Null if the client has no recent position. The primary then refuses the attempt, and responds with a position.
    private string? _value = recent.Value;

    // True if an earlier attempt may have been applied.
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
    public void OnUnknownOutcome()
    {
        // An attempt without a position cannot have been applied.
        _isRepeat = _value is not null;
    }

    /// <summary>
    /// Records the position in a response. Returns true if the write can be sent again with that position. This
    /// requires that the primary has refused the old one as outdated, and has refused all earlier attempts.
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
    // The cluster keeps an idempotency record 15 s longer than a call may take. A position that is older than that
    // margin could become outdated during the call.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

    private volatile Received? _last;

    /// <summary>The position; null if there is no recent one.</summary>
    public string? Value => _last is { } last && time.GetElapsedTime(last.Timestamp) < MaxAge ? last.Position : null;

    public void Update(string position) => _last = new Received(position, time.GetTimestamp());

    private sealed record Received(string Position, long Timestamp);
}
