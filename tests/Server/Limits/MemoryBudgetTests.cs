using System.Buffers;
using Diststore.HttpApi.Changes;
using Diststore.HttpApi.Responses;
using Diststore.Server.Limits;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Limits;

/// <summary>The rules for the memory of clients.</summary>
public sealed class MemoryBudgetTests
{
    private const int Quarter = 1 << 20;

    private readonly TestTime _time = new();
    private readonly MemoryBudget _budget;

    public MemoryBudgetTests() => _budget = new MemoryBudget(4 * Quarter, _time);

    [Fact]
    public void The_free_bytes_need_no_budget()
    {
        ClientAccount others = _budget.Occupy(5 * Quarter);
        var account = new ClientAccount(_budget, static _ => { });
        Assert.True(account.TryReserve(ClientAccount.FreeBytes - 1));
        account.Charge(1);
        Assert.False(account.TryReserve(1));
        Assert.False(others.HasEnded);
    }

    [Fact]
    public void A_connection_gets_half_or_one_reservation_of_any_size_alone()
    {
        ClientAccount account = _budget.Occupy(1);
        Assert.False(account.TryReserve(2 * Quarter));
        Assert.True(account.TryReserve((2 * Quarter) - 1));
        account.Reset();
        Assert.True(account.TryReserve(5 * Quarter));
        Assert.False(account.TryReserve(1));
    }

    [Fact]
    public void A_page_of_changes_reserves_for_its_garbage_but_fits_the_smallest_budget_for_its_value()
    {
        var text = new ChunkedBuffer();
        text.Write(new byte[Quarter / 3 * 4]); // in base64
        var page = new FeedPage(Refusal: null, "n1", text, default, IsEmpty: false);

        Assert.True(page.BytesToReserve(budget: 256 * Quarter) > 1.5 * text.Length);
        Assert.True(_budget.Occupy(1).TryReserve(page.BytesToReserve(_budget.MaxBytes), ReservationMode.CanPause));
    }

    [Fact]
    public void The_longest_sum_of_waits_is_closed_first_and_only_after_two_seconds()
    {
        ClientAccount stopped = _budget.Occupy(Quarter);
        ClientAccount trickling = _budget.Occupy(Quarter);
        ClientAccount quick = _budget.Occupy(2 * Quarter);
        ClientAccount asking = _budget.Occupy(0);
        PassSecond();
        Assert.False(asking.TryReserve(1));
        stopped.Sending.BeginWait();
        PassSecond();
        PassSecond();
        Assert.False(trickling.TryReserve(1));
        Assert.True(asking.TryReserve(Quarter));
        Assert.True(trickling.HasEnded);
        Assert.False(stopped.HasEnded);
        Assert.True(asking.TryReserve(Quarter));
        Assert.False(_budget.Occupy(0).TryReserve(1));
        Assert.True(stopped.HasEnded);
        Assert.False(quick.HasEnded);

        void PassSecond()
        {
            trickling.Receiving.BeginWait();
            quick.Sending.BeginWait();
            _time.AdvanceSeconds(1);
            trickling.Receiving.EndWait();
            quick.Sending.End();
        }
    }

    [Fact]
    public void A_charge_closes_the_earliest_transfers_of_others_at_once()
    {
        ClientAccount executing = _budget.Occupy(Quarter);
        ClientAccount late = _budget.Occupy(Quarter);
        ClientAccount early = _budget.Occupy(Quarter);
        ClientAccount writer = _budget.Occupy(Quarter);
        ClientAccount small = _budget.Occupy(0);
        foreach (ClientAccount account in new[] { small, writer, early, late })
        {
            account.Sending.BeginWait();
            _time.Advance(TimeSpan.FromMilliseconds(1));
        }

        writer.Charge(Quarter);
        Assert.True(early.HasEnded);
        Assert.False(late.HasEnded);
        Assert.False(executing.HasEnded);
        writer.Charge(3 * Quarter);
        Assert.True(executing.HasEnded);
        Assert.False(small.HasEnded);

        early.Release(1);
        early.Charge(Quarter);
        Assert.Equal((5 * Quarter, false), (_budget.ReservedBytes, writer.HasEnded));
    }

    [Fact]
    public async Task Only_one_long_wait_with_a_deadline_closes_a_connection()
    {
        int seconds = (int)ClientAccount.MaxStall.TotalSeconds;
        var closed = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        var account = new ClientAccount(_budget, closed.SetResult);
        account.Receiving.BeginWait(hasDeadline: false);
        for (int i = 0; i < 2; i++)
        {
            account.Sending.EndWait();
            account.Sending.BeginWait();
            _time.AdvanceSeconds(seconds - 1);
        }

        Assert.False(account.HasEnded);
        _time.AdvanceSeconds(1);
        Assert.Contains("no progress", await closed.Task.WaitAsync(Eventually.Timeout), StringComparison.Ordinal);
    }

    [Fact]
    public void Concurrent_accounts_keep_the_limit_and_return_everything()
    {
        Parallel.For(0, 5000, seed =>
        {
            var random = new Random(seed);
            ClientAccount account = _budget.Occupy(random.Next(2 * Quarter));
            _ = account.TryReserve(random.Next(Quarter));
            account.Charge(random.Next(2 * Quarter));
            Assert.InRange(_budget.ReservedBytes, 0, _budget.MaxBytes);
            account.Reset();
        });
        Assert.Equal(0, _budget.ReservedBytes);
    }
}
