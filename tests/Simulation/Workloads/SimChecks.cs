using Diststore.Core.Model.Entries;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Workloads;

/// <summary>Checks everything that the clients observed, after the run.</summary>
internal sealed class SimChecks(Pump pump, AppliedLog applied, History history, SimViewLog viewLog)
{
    // A node's clock may be slower than virtual time, so a bound can last longer.
    private const double DriftFactor = 1 / (1 - (1.5 * SimClock.MaxDrift));

    private static readonly TimeSpan Slack = TimeSpan.FromMilliseconds(1);

    // The remaining time to live of a cached entry is measured by a clock that may be slower than the primary's.
    private static readonly TimeSpan ExpirySlack =
        SimClients.MaxTimeToLive * (2 * SimClock.MaxDrift / (1 - SimClock.MaxDrift));

    public int ExpiryChecks { get; private set; }

    public void Run()
    {
        foreach ((string key, List<Operation> operations) in history.Operations)
        {
            if (!history.ExpiringKeys.Contains(key))
            {
                CheckLinearizable(key, operations);
            }
        }

        history.Reads.ForEach(Check);
    }

    // Checks each timeline separately. It begins with the content of its first primary.
    private void CheckLinearizable(string key, List<Operation> operations)
    {
        for (int i = 0; i < viewLog.Eras.Count; i++)
        {
            Era era = viewLog.Eras[i];
            long until = i + 1 < viewLog.Eras.Count ? viewLog.Eras[i + 1].From : long.MaxValue;
            List<Operation> within =
            [
                .. operations.Select(operation => ClipTo(operation, era.From, until)).OfType<Operation>(),
            ];
            long value = 0;
            if (SimBank.AccountsOf(key) is { } accounts)
            {
                value = SimBank.Pack(accounts.Select(era.InitialEntry));
            }
            else if (era.InitialEntry(key) is { IsTombstone: false } first)
            {
                value = BitConverter.ToInt32(first.Value!);
            }

            if (value != 0)
            {
                within.Add(
                    new Operation(OperationKind.Put, value, 0, OperationOutcome.Absent, era.From - 1, era.From - 1)
                );
            }

            string? violation = LinearizabilityChecker.FindViolation(within);
            pump.Require(violation is null, $"{key} is not linearizable: {violation}");
        }
    }

    // An operation that spans the start of a timeline may have taken effect before it, after it or never.
    private static Operation? ClipTo(Operation operation, long from, long until)
    {
        bool isUnknown = operation.Outcome == OperationOutcome.Unknown;
        if (operation.Began >= until || operation.Ended < from)
        {
            return null;
        }

        if (isUnknown || (operation.Began >= from && operation.Ended < until))
        {
            return operation with { Began = Math.Max(operation.Began, from) };
        }

        bool changesNothing =
            operation.Kind == OperationKind.Read
            || operation.Outcome == OperationOutcome.Refused
            || operation is { Kind: OperationKind.Delete, Outcome: OperationOutcome.Absent };
        return changesNothing
            ? null
            : operation with
            {
                Outcome = OperationOutcome.Unknown,
                Began = Math.Max(operation.Began, from),
                Ended = long.MaxValue,
            };
    }

    private void Check(BoundedRead read)
    {
        pump.Require(
            read.Shown is null || applied.Find(read.Key, read.Shown.Value) is not null,
            $"{Describe(read)}; no node has applied that version"
        );
        long? since =
            read.Bound < TimeSpan.MaxValue ? read.Arrived - (long)(read.Bound.Ticks * DriftFactor) - Slack.Ticks : null;
        Era era = viewLog.EraAt(read.Ended);
        if (since >= era.From)
        {
            CheckNotAbandoned(read, era);
            CheckNotStale(read, history.NewestVersion(read.Key, era, before: since.Value));
        }

        // A version of an abandoned timeline may be lost, so the read need not return it.
        if (read.AtLeast != LogPosition.Zero && read.Arrived >= era.From && era.Contains(read.AtLeast))
        {
            CheckNotStale(read, read.AtLeast);
        }

        if (
            since is not null
            && read.Shown is { } shown
            && applied.Find(read.Key, shown) is { ExpiresAt: { } expiresAt }
        )
        {
            CheckNotExpired(read, shown, expiresAt, since.Value);
        }
    }

    // The read must return the expected version or a newer one.
    private void CheckNotStale(BoundedRead read, LogPosition expected)
    {
        if (expected == LogPosition.Zero)
        {
            return;
        }

        bool isValid = read.Shown is { } shown
            ? shown >= expected
            : MayHaveExpired(read, expected) || read.Deleted >= expected;
        pump.Require(isValid, $"{Describe(read)}; expected {expected} or newer");
    }

    // Returns false if neither expiry by the primary's clock nor a later write can explain a missing value.
    private bool MayHaveExpired(BoundedRead read, LogPosition version)
    {
        if (!history.ExpiringKeys.Contains(read.Key) || applied.Find(read.Key, version)?.ExpiresAt is not { } expiresAt)
        {
            return history.ExpiringKeys.Contains(read.Key);
        }

        bool mayHaveExpired =
            viewLog.FindPrimaryClock(version, read.Ended, read.Ended) is not { } clock
            || clock.LatestAt(read.Ended) >= expiresAt
            || history
                .Attempts[read.Key]
                .Exists(attempt =>
                    attempt.Began <= read.Ended && !attempt.HadNoEffect && !(attempt.Version <= version)
                );
        ExpiryChecks += mayHaveExpired ? 0 : 1;
        return mayHaveExpired;
    }

    // Only the clock of the primary that wrote the value decides, and only if that node remained the primary.
    private void CheckNotExpired(BoundedRead read, LogPosition shown, DateTimeOffset expiresAt, long since)
    {
        long time = read.Bound == TimeSpan.Zero ? since : since - ExpirySlack.Ticks;
        if (viewLog.FindPrimaryClock(shown, time, read.Ended) is { } clock)
        {
            ExpiryChecks++;
            pump.Require(
                clock.EarliestAt(time) < expiresAt,
                $"{Describe(read)}; by the primary's clock it had expired at {TimeSpan.FromTicks(time)}"
            );
        }
    }

    // A value of the previous timeline is valid only if the new timeline began with it.
    private void CheckNotAbandoned(BoundedRead read, Era era)
    {
        bool isValid =
            read.Shown is not { } shown || era.Contains(shown) || era.InitialEntry(read.Key)?.Version == shown;
        pump.Require(
            isValid,
            $"{Describe(read)}; the version belongs to a timeline that was abandoned at {TimeSpan.FromTicks(era.From)}"
        );
    }

    private static string Describe(BoundedRead read) =>
        $"{read.Node} returned {read.Shown?.ToString() ?? "nothing"} for {read.Key} to a read that began at {TimeSpan.FromTicks(read.Arrived)}"
        + $" and ended at {TimeSpan.FromTicks(read.Ended)} with a staleness bound of {read.Bound}";
}
