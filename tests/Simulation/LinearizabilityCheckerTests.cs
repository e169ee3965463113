using Diststore.Tests.Common;

namespace Diststore.Simulation;

/// <summary>Tests the checker with known histories, and with small random ones against an exhaustive search.</summary>
public sealed class LinearizabilityCheckerTests
{
    private const long Never = long.MaxValue;

    [Fact]
    public void A_read_may_return_a_concurrent_write()
    {
        Assert.True(Holds(Put(1, 0, 10), Read(0, 1, 2), Read(1, 3, 4)));
        Assert.False(Holds(Put(1, 0, 10), Read(1, 1, 2), Read(0, 3, 4)));
    }

    [Fact]
    public void A_read_returns_the_last_acknowledged_write()
    {
        Assert.False(Holds(Put(1, 0, 1), Read(0, 2, 3)));
        Assert.True(Holds(Put(1, 0, 1), Delete(2, 3), Read(0, 4, 5)));
    }

    [Fact]
    public void A_write_without_a_reply_may_take_effect_late_or_never_but_not_twice()
    {
        Operation unknown = new(OperationKind.Put, 2, 0, OperationOutcome.Unknown, 2, Never);
        Assert.True(Holds(Put(1, 0, 1), unknown, Read(1, 3, 4), Read(2, 5, 6)));
        Assert.True(Holds(Put(1, 0, 1), unknown, Read(1, 3, 4)));
        Assert.False(Holds(Put(1, 0, 1), unknown, Read(2, 3, 4), Read(1, 5, 6)));
        Assert.False(Holds(Put(1, 3, 4), unknown with { Began = 5 }, Read(2, 1, 2)));
    }

    [Fact]
    public void Only_one_of_two_concurrent_swaps_succeeds()
    {
        Operation first = new(OperationKind.Swap, 2, 1, OperationOutcome.Existed, 2, 6);
        Operation second = new(OperationKind.Swap, 3, 1, OperationOutcome.Existed, 3, 7);
        Assert.False(Holds(Put(1, 0, 1), first, second));
        Assert.True(Holds(Put(1, 0, 1), first, second with { Outcome = OperationOutcome.Refused }));
        Assert.False(
            Holds(
                Put(1, 0, 1),
                first with
                {
                    Outcome = OperationOutcome.Refused,
                },
                second with
                {
                    Outcome = OperationOutcome.Refused,
                }
            )
        );
    }

    [Fact, Trait("Category", "long")]
    public void Small_random_histories_match_an_exhaustive_search()
    {
        var random = new Random(7);
        int valid = 0;
        const int histories = 20_000;
        for (int i = 0; i < histories; i++)
        {
            Operation[] operations = [.. Enumerable.Range(0, random.Next(1, 7)).Select(n => Arbitrary(random, n + 1))];
            bool expected = AnyOrder([.. operations], 0);
            valid += expected ? 1 : 0;
            Assert.True(
                expected == Holds(operations),
                $"history {i}: expected {expected}\n{string.Join('\n', (object[])operations)}"
            );
        }

        // Both valid and invalid histories must be common. Otherwise the test would cover only one case.
        Assert.InRange(valid, histories / 10, histories * 9 / 10);
    }

    private static bool Holds(params Operation[] operations) =>
        LinearizabilityChecker.FindViolation(operations) is null;

    private static Operation Put(int value, long began, long ended) =>
        new(OperationKind.Put, value, 0, OperationOutcome.Absent, began, ended);

    private static Operation Delete(long began, long ended) =>
        new(OperationKind.Delete, 0, 0, OperationOutcome.Existed, began, ended);

    private static Operation Read(int value, long began, long ended) =>
        new(
            OperationKind.Read,
            value,
            0,
            value == 0 ? OperationOutcome.Absent : OperationOutcome.Existed,
            began,
            ended
        );

    private static Operation Arbitrary(Random random, int value)
    {
        var kind = (OperationKind)random.Next(4);
        long began = random.Next(12);
        bool isUnknown = kind != OperationKind.Read && random.Next(4) == 0;
        OperationOutcome outcome = OperationOutcome.Unknown;
        if (!isUnknown)
        {
            OperationOutcome negative = kind == OperationKind.Swap ? OperationOutcome.Refused : OperationOutcome.Absent;
            outcome = random.Next(2) == 0 ? negative : OperationOutcome.Existed;
        }

        int other = random.Next(1, 7);
        return new Operation(
            kind,
            kind switch
            {
                OperationKind.Read when outcome == OperationOutcome.Absent => 0,
                OperationKind.Read => other,
                OperationKind.Delete => 0,
                _ => value,
            },
            kind == OperationKind.Swap ? other : 0,
            outcome,
            began,
            isUnknown ? Never : began + 1 + random.Next(8)
        );
    }

    // Tries every operation that may come next, until only operations without a reply are left.
    private static bool AnyOrder(List<Operation> left, long value)
    {
        if (left.TrueForAll(static operation => operation.Outcome == OperationOutcome.Unknown))
        {
            return true;
        }

        long end = left.Min(static operation => operation.Ended);
        return left.Where(operation => operation.Began <= end)
            .Any(operation =>
                After(operation, value) is { } next
                && AnyOrder([.. left.Where(other => !ReferenceEquals(other, operation))], next)
            );
    }

    private static long? After(Operation operation, long value)
    {
        bool fits = operation.Outcome switch
        {
            OperationOutcome.Unknown => operation.Kind != OperationKind.Swap || value == operation.Expected,
            OperationOutcome.Refused => value != operation.Expected,
            OperationOutcome.Absent => value == 0,
            _ => operation.Kind switch
            {
                OperationKind.Read => value == operation.Value,
                OperationKind.Swap => value == operation.Expected,
                _ => value != 0,
            },
        };
        bool keeps = operation.Kind == OperationKind.Read || operation.Outcome == OperationOutcome.Refused;
        if (!fits)
        {
            return null;
        }

        return keeps ? value : operation.Value;
    }
}
