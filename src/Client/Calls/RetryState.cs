namespace Diststore.Client;

/// <summary>The state of one call across its attempts. Not thread-safe.</summary>
internal sealed class RetryState(Call call, TimeSpan timeout, int firstAddressIndex)
{
    private TimeSpan _lastAttemptTimeLimit;
    private FailureAtAddress? _lastFailure;

    // The latest failure that gives a reason why the call fails. A timeout gives no reason, and is never stored here. A
    // failure to send the request does not replace a stored error response of a server, or a refused TLS handshake.
    private FailureAtAddress? _mostInformativeFailure;

    // The timeout of a request that was sent and had its whole time, until the next attempt at that address fails in
    // another way. That server may wait for the cluster.
    private FailureAtAddress? _unanswered;

    /// <summary>The number of attempts that have begun.</summary>
    public int Attempts { get; private set; }

    /// <summary>The index of the address for the next attempt.</summary>
    public int NextAddressIndex { get; set; } = firstAddressIndex;

    /// <summary>The time that the call has left.</summary>
    public TimeSpan Remaining { get; set; } = timeout;

    /// <summary>The time limit of an attempt, unless <see cref="Remaining"/> is shorter.</summary>
    public TimeSpan AttemptTimeout { get; set; }

    /// <summary>True if the call is a write, and one of its attempts may have been applied.</summary>
    public bool MayBeApplied { get; private set; }

    // The last attempt may have had less than its usual time, because the call's time was nearly over. A timeout of
    // that attempt says little about the server.
    private bool WasCutShort => _lastAttemptTimeLimit < AttemptTimeout;

    /// <summary>Counts an attempt, and returns its time limit.</summary>
    public TimeSpan BeginAttempt()
    {
        Attempts++;
        _lastAttemptTimeLimit = Remaining < AttemptTimeout ? Remaining : AttemptTimeout;
        return _lastAttemptTimeLimit;
    }

    public void RecordFailure(Failure failure, Uri address)
    {
        // RetryCondition.Always marks a read, which applies nothing.
        if (call.RetryCondition != RetryCondition.Always && failure.MayBeApplied)
        {
            MayBeApplied = true;
            call.Position?.OnUnknownOutcome();
        }

        _lastFailure = new FailureAtAddress(failure, address);
        if (!failure.IsTimeout && !HasMoreInformativeFailureThan(failure))
        {
            _mostInformativeFailure = _lastFailure;
        }

        if (failure is { IsTimeout: true, Kind: FailureKind.Unknown })
        {
            _unanswered = WasCutShort ? _unanswered : _lastFailure;
        }
        else if (!failure.IsTimeout && address == _unanswered?.Address)
        {
            _unanswered = null;
        }
    }

    /// <summary>Returns the last failure, or an earlier one that explains more.</summary>
    public FailureAtAddress GetFailureToReport()
    {
        FailureAtAddress last = _lastFailure ?? throw new InvalidOperationException("No attempt has failed.");

        FailureAtAddress reported = last;
        if ((last.Failure.IsTimeout && WasCutShort) || HasMoreInformativeFailureThan(last.Failure))
        {
            reported = _mostInformativeFailure ?? last;
        }

        // Otherwise the error would name a node that is off, although the request has waited at one that runs.
        bool isUnreachable = reported.Failure is { Kind: FailureKind.NotSent, IsTlsRefusal: false };
        return isUnreachable ? _unanswered ?? reported : reported;
    }

    // An error response from one server, or a refused TLS handshake, explains more than a failure to reach another
    // server.
    private bool HasMoreInformativeFailureThan(Failure failure) =>
        _mostInformativeFailure?.Failure switch
        {
            { Status: not null } => failure.Kind == FailureKind.NotSent,
            { IsTlsRefusal: true } => failure.Kind == FailureKind.NotSent || failure.IsTimeout,
            _ => false,
        };
}

/// <summary>The failure of an attempt, and the address that the attempt used.</summary>
internal sealed record FailureAtAddress(Failure Failure, Uri Address);
