namespace Diststore.Client;

/// <summary>The state of one call across its attempts. Not thread-safe.</summary>
internal sealed class RetryState(Call call, TimeSpan timeout, int firstAddress)
{
    private TimeSpan _lastLimit;
    private FailureAtAddress? _lastFailure;

    // The latest failure that names a reason. A timeout names none.
    private FailureAtAddress? _bestReason;

    /// <summary>The number of attempts that have begun.</summary>
    public int Attempts { get; private set; }

    /// <summary>The index of the address for the next attempt.</summary>
    public int NextAddress { get; set; } = firstAddress;

    /// <summary>The time that the call has left.</summary>
    public TimeSpan Remaining { get; set; } = timeout;

    /// <summary>The time that an attempt gets if the call has enough left.</summary>
    public TimeSpan AttemptTimeout { get; set; }

    /// <summary>True if the call is a write, and one of its attempts may have been applied.</summary>
    public bool MayBeApplied { get; private set; }

    /// <summary>Counts an attempt, and returns its time limit.</summary>
    public TimeSpan BeginAttempt()
    {
        Attempts++;
        _lastLimit = Remaining < AttemptTimeout ? Remaining : AttemptTimeout;
        return _lastLimit;
    }

    public void RecordFailure(Failure failure, Uri address)
    {
        if (call.RetryCondition != RetryCondition.Always && failure.MayBeApplied)
        {
            MayBeApplied = true;
            call.Position?.OnUnknownOutcome();
        }

        _lastFailure = new FailureAtAddress(failure, address);
        if (!failure.IsTimeout && !HasBetterReasonThan(failure))
        {
            _bestReason = _lastFailure;
        }
    }

    /// <summary>Returns the last failure, or an earlier one that explains more.</summary>
    public FailureAtAddress GetFailureToReport()
    {
        FailureAtAddress last = _lastFailure ?? throw new InvalidOperationException("No attempt has failed.");

        // If an attempt got only the remaining time, its timeout says little about the server.
        bool wasCutShort = last.Failure.IsTimeout && _lastLimit < AttemptTimeout;
        if (wasCutShort || HasBetterReasonThan(last.Failure))
        {
            return _bestReason ?? last;
        }

        return last;
    }

    // The response of one server explains more than the failure to reach another one.
    private bool HasBetterReasonThan(Failure failure) =>
        failure.Kind == FailureKind.NotSent && _bestReason?.Failure.Status is not null;
}

/// <summary>The failure of an attempt, and the address that the attempt used.</summary>
internal sealed record FailureAtAddress(Failure Failure, Uri Address);
