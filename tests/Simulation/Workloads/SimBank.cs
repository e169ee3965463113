using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Clients that transfer amounts between a few accounts and read all balances at once. Each transfer is one
/// transaction, retried with the same idempotency token. The balances must always add up to 0, and no transfer may be
/// applied twice. New accounts are used every few seconds.
/// </summary>
internal sealed class SimBank(Pump pump, IReadOnlyList<SimNode> nodes, History history)
{
    /// <summary>The number of accounts in one bank.</summary>
    public const int Accounts = 3;

    /// <summary>
    /// The idempotency retention of the nodes. Clients retry for half of it, so clock drift does not matter.
    /// </summary>
    public static readonly TimeSpan Retention = TimeSpan.FromSeconds(8);

    /// <summary>The same for short-lived records. Every other transfer has one.</summary>
    public static readonly TimeSpan ShortRetention = ShortLifetime + (Retention / 2);

    private const string Prefix = "bank";

    // Large enough that two transfers rarely have the same amount. The balances then show which transfers with an
    // unknown outcome took effect.
    private const int MaxAmount = 9999;
    private const int MaxPauseMilliseconds = 150;
    private const double ReadShare = 0.3;

    // Balances are packed as digits of this base. Each may be up to half of it, positive or negative.
    private const long Base = 1 << 20;

    private static readonly TimeSpan BankLifetime = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1.5);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    private readonly List<(IdempotencyToken Token, Task<WriteResult> Result)> _attempts = [];
    private readonly List<Task<WriteResult>> _givenUp = []; // attempts with a position
    private int _tokens;

    private static TimeSpan ShortLifetime => TimeSpan.FromSeconds(3);

    public bool IsStopped { get; set; }

    /// <summary>Whether clients also call paused nodes. Such an attempt goes on when the node resumes.</summary>
    public bool CallsPausedNodes { get; set; }

    /// <summary>Attempts that the primary refused for an expired position after their client gave up.</summary>
    public int LateAttempts =>
        _givenUp.Count(static attempt =>
            attempt is { IsCompletedSuccessfully: true, Result.Outcome: WriteOutcome.PositionExpired }
        );

    /// <summary>Transfers that were acknowledged.</summary>
    public int Transfers { get; private set; }

    /// <summary>Successful reads of all balances.</summary>
    public int BalanceReads { get; private set; }

    /// <summary>Transfers that took effect in an earlier attempt and were acknowledged on a retry.</summary>
    public int ReplayedTransfers { get; private set; }

    public void Start(int number)
    {
        var scheduler = new SimScheduler(pump, $"bank-{number}", 240 + number);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            while (!IsStopped)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), clock);
                string bank = $"{Prefix}-{pump.Now / BankLifetime.Ticks}";
                await (
                    pump.Random.NextDouble() < ReadShare ? ReadBalancesAsync(bank, clock) : TransferAsync(bank, clock)
                );
            }
        });
    }

    /// <summary>
    /// Checks that all acknowledged attempts of a transfer have one version. The balances cannot show a late attempt,
    /// because no client reads its bank any more.
    /// </summary>
    public void CheckDoneOnce()
    {
        IEnumerable<IGrouping<string, LogPosition>> transfers = _attempts
            .Where(static attempt => attempt.Result is { IsCompletedSuccessfully: true, Result.IsAcknowledged: true })
            .GroupBy(static attempt => attempt.Token.Key, static attempt => attempt.Result.Result.Version);
        foreach (IGrouping<string, LogPosition> versions in transfers)
        {
            pump.Require(versions.Distinct().Count() == 1, $"a transfer was done twice: {string.Join(", ", versions)}");
        }
    }

    /// <summary>Returns the keys of a bank's accounts, or null if the name is not a bank.</summary>
    public static string[]? AccountsOf(string bank) =>
        bank.StartsWith(Prefix, StringComparison.Ordinal)
            ? [.. Enumerable.Range(0, Accounts).Select(i => $"{bank}/{i}")]
            : null;

    /// <summary>Packs the balances into one number, so that the checker can treat a bank as one register.</summary>
    public static long Pack(IEnumerable<long> balances) =>
        balances.Reverse().Aggregate(0L, static (packed, balance) => (packed * Base) + balance);

    /// <summary>Packs the balances that these entries hold.</summary>
    public static long Pack(IEnumerable<Entry?> accounts) =>
        Pack(
            accounts.Select(static entry =>
                entry is { IsTombstone: false }
                    ? long.Parse(Encoding.ASCII.GetString(entry.Value!), CultureInfo.InvariantCulture)
                    : 0
            )
        );

    // Recorded as a transfer of nothing.
    private async Task ReadBalancesAsync(string bank, SimClock clock)
    {
        if (nodes.Where(static node => node.IsResponsive).ToList() is not { Count: > 0 } candidates)
        {
            return;
        }

        long began = pump.Now;
        var query = new MultiGetRequest(AccountsOf(bank)!, new ReadOptions(IsStrong: true));
        Task<MultiGetResult> request = pump.Pick(candidates).Node!.ReadManyAsync(query).AsTask();
        await Task.WhenAny(request, Task.Delay(Timeout, clock));
        if (request.IsCompleted && await request is { Read.Outcome: ReadOutcome.Found } read)
        {
            long balances = Pack(read.Entries);
            bool isComplete = read.Next is null && read.Entries.Count == Accounts;
            pump.Require(isComplete, $"a read of {bank} returned {read.Entries.Count} of {Accounts} accounts");
            history.Add(bank, new Operation(OperationKind.Add, 0, balances, OperationOutcome.Existed, began, pump.Now));
            BalanceReads++;
        }
    }

    private async Task TransferAsync(string bank, SimClock clock)
    {
        int payer = pump.Random.Next(Accounts),
            amount = pump.Random.Next(1, MaxAmount + 1);
        long[] deltas = [.. Enumerable.Range(0, Accounts).Select(i => i == payer ? -(Accounts - 1L) * amount : amount)];
        Write[] operations =
        [
            .. AccountsOf(bank)!
                .Zip(deltas, static (key, delta) => new Write(key, null, Kind: WriteKind.Add, Increment: delta)),
        ];
        var transaction = CommandRequest.Of(new Transaction(operations, []), NextToken());
        long began = pump.Now;
        bool mayHaveTakenEffect = false,
            isRetry = false;
        do
        {
            WriteResult? result = await SendAsync(transaction, clock);
            if (result is { Outcome: WriteOutcome.Done } done)
            {
                long[] balances = [.. done.Results!.Select(static account => account.Number!.Value)];
                pump.Require(
                    balances.Sum() == 0,
                    $"the balances of {bank} do not add up to 0: {string.Join(", ", balances)}"
                );
                history.Add(
                    bank,
                    new Operation(
                        OperationKind.Add,
                        Pack(deltas),
                        Pack(balances),
                        OperationOutcome.Existed,
                        began,
                        pump.Now
                    )
                );
                Transfers++;
                ReplayedTransfers += isRetry && done.IsReplay ? 1 : 0;
                return;
            }

            CommittedPosition? position = transaction.IdempotencyToken!.Position;
            if (result is { Outcome: WriteOutcome.PositionExpired, Committed: { } current })
            {
                pump.Require(
                    position?.Timeline != current.Timeline,
                    $"a transfer in {bank} was forgotten within its lifetime"
                );
                if (mayHaveTakenEffect)
                {
                    break;
                }

                transaction = transaction.WithPosition(current);
                continue;
            }

            mayHaveTakenEffect |= position is not null && result is (null or { Outcome: WriteOutcome.Unknown });
            bool canRetry =
                result is null or { Outcome: WriteOutcome.Unknown or WriteOutcome.Unavailable or WriteOutcome.Busy };
            pump.Require(canRetry, $"a transfer in {bank} ended with {result?.Outcome}");
            isRetry = true;
            await Task.Delay(Pause, clock);
        } while (pump.Now - began < (transaction.IdempotencyToken!.Lifetime ?? Retention / 2).Ticks && !IsStopped);

        if (mayHaveTakenEffect)
        {
            history.Add(
                bank,
                new Operation(OperationKind.Add, Pack(deltas), 0, OperationOutcome.Unknown, began, long.MaxValue)
            );
        }
    }

    private IdempotencyToken NextToken()
    {
        byte[] hash = new byte[32];
        BinaryPrimitives.WriteInt32LittleEndian(hash, ++_tokens);
        return new IdempotencyToken(SystemKeys.IdempotencyRecord(hash), hash, _tokens % 2 == 0 ? ShortLifetime : null);
    }

    // Returns null after a timeout.
    private async Task<WriteResult?> SendAsync(CommandRequest transaction, SimClock clock)
    {
        if (
            nodes.Where(node => CallsPausedNodes ? node.IsUp : node.IsResponsive).ToList()
            is not { Count: > 0 } candidates
        )
        {
            return new WriteResult(WriteOutcome.Unavailable, default, "");
        }

        Task<WriteResult> request = pump.Pick(candidates)
            .Node!.WriteAsync(transaction.ListTransactions()[0], transaction.IdempotencyToken)
            .AsTask();
        _attempts.Add((transaction.IdempotencyToken!, request));
        await Task.WhenAny(request, Task.Delay(Timeout, clock));
        if (request.IsCompleted)
        {
            return await request;
        }

        if (transaction.IdempotencyToken!.Position is not null)
        {
            _givenUp.Add(request);
        }

        return null;
    }
}
