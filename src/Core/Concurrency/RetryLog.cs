namespace Diststore.Core.Concurrency;

/// <summary>
/// Decides what a retry loop logs: each reason for a failure once, and the first success after a failure. Otherwise a
/// long outage would fill the log. Not thread-safe.
/// </summary>
public sealed class RetryLog
{
    /// <summary>
    /// The maximum number of logged reasons in an outage. Without this limit, a reason whose text contains a counter
    /// would be new each time, and would be logged at every failure.
    /// </summary>
    public const int MaxReasons = 16;

    /// <summary>
    /// Reasons are compared by this many first characters only. So a counter at the end of a long reason does not make
    /// the reason new.
    /// </summary>
    public const int ComparedCharacters = 120;

    private readonly HashSet<string> _reasons = [];

    /// <summary>Records a failure. Returns whether to log it.</summary>
    public bool OnFailure(string reason)
    {
        if (_reasons.Count >= MaxReasons)
        {
            return false;
        }

        string prefix = reason[..Math.Min(reason.Length, ComparedCharacters)];
        bool isNew = _reasons.Add(prefix);
        return isNew;
    }

    /// <summary>Records a success. Returns whether it ends an outage.</summary>
    public bool OnSuccess()
    {
        bool hadFailed = _reasons.Count > 0;
        _reasons.Clear();
        return hadFailed;
    }
}
