using System.Globalization;
using System.Text;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Server.Calls;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// The <see cref="SimPrograms"/> that write and read as HTTP clients of one process. Each write must be done once and
/// get its true response, and a write whose client has hung up must not overtake the next one.
/// </summary>
internal sealed class SimHttpPrograms(
    Pump pump,
    string process,
    ClusterCalls cluster,
    WriteSender writes,
    SimPrograms all
)
{
    private readonly TransactionSender _sender = new(cluster, writes);

    /// <summary>Returns the token of a client's own idempotency key.</summary>
    public static IdempotencyToken NewToken(Pump pump)
    {
        byte[] hash = new byte[32];
        pump.Random.NextBytes(hash);
        return new IdempotencyToken(SystemKeys.IdempotencyRecord(hash), Fingerprint: hash);
    }

    public void Start(SimScheduler scheduler)
    {
        scheduler.Post(() => CountAsync($"{process}-plain", hasOwnKey: false));
        scheduler.Post(() => CountAsync($"{process}-keyed", hasOwnKey: true));
        scheduler.Post(CreateAndDeleteAsync);
        scheduler.Post(OverwriteAsync);
    }

    private async Task CountAsync(string key, bool hasOwnKey)
    {
        // The bounds differ only after an unknown outcome.
        long least = 0;
        long most = 0;
        while (!all.IsStopped)
        {
            var add = new Write(key, Value: null, Kind: WriteKind.Add, Increment: 1);
            WriteResult result = await SendAsync(Transaction.Of(add), hasOwnKey ? NewToken(pump) : null);
            most += result.Outcome is WriteOutcome.Unavailable or WriteOutcome.Busy ? 0 : 1;
            if (result.IsAcknowledged)
            {
                long count = result.Results![0].Number!.Value;
                pump.Require(count > least && count <= most, $"{key} is {count}, and not {least + 1} to {most}");
                least = count;
            }

            await PauseAsync();
        }
    }

    // A second execution would get ConditionFailed or NotFound.
    private async Task CreateAndDeleteAsync()
    {
        for (int number = 0; !all.IsStopped; number++)
        {
            string key = $"{process}-lock-{number}";
            WriteResult created = await SendAsync(Transaction.Of(new Write(key, [1], Condition: Condition.Absent)));
            pump.Require(created.Outcome != WriteOutcome.ConditionFailed, $"{key} was created twice");
            if (created.IsAcknowledged)
            {
                var delete = new Write(key, Value: null, Condition: Condition.Is(created.Version));
                WriteResult deleted = await SendAsync(new Transaction([delete], Conditions: []));
                pump.Require(deleted.Outcome != WriteOutcome.ConditionFailed, $"{key} was deleted twice");
            }

            await PauseAsync();
        }
    }

    // Writes rising numbers. If a response is late, hangs up, and goes on with the next number.
    private async Task OverwriteAsync()
    {
        string key = $"{process}-page";
        for (int number = 1; !all.IsStopped; number++)
        {
            using var hangUp = new CancellationTokenSource();
            Task<WriteResult> writing = _sender.SendAsync(
                Transaction.Of(new Write(key, Encoding.ASCII.GetBytes($"{number}"))),
                clientGroup: key,
                hangUp.Token,
                pump.Random.Next(2) == 0 ? NewToken(pump) : null
            );
            await writing.WaitAsync(pump.Pick(SimPrograms.ClientTimeouts), cluster.Time).IgnoreFailure();
            if (!writing.IsCompleted)
            {
                Cancel(hangUp);
                continue;
            }

            bool isAcknowledged = Accept(key, await writing).IsAcknowledged;
            await PauseAsync();
            if (isAcknowledged && await ReadNumberAsync(key) is { } stored)
            {
                pump.Require(stored == number, $"the write {stored} to {key} has overtaken {number}");
            }
        }

        // CancelAsync would leave the simulation's thread.
        static void Cancel(CancellationTokenSource source) => source.Cancel();
    }

    private async Task<int?> ReadNumberAsync(string key)
    {
        var request = new MultiGetRequest([key], new ReadOptions(IsStrong: true));
        MultiGetResult result = await cluster.ReadManyAsync(request, new CancellableClient(CancellationToken.None));
        bool isAnswered = MultiGetResult.IsKnown(result.Read);
        pump.Require(isAnswered || !all.AllowsNoFailure, $"a read of {key} has got {result.Read.Detail}");
        return isAnswered ? int.Parse(result.Entries[0]!.Value, CultureInfo.InvariantCulture) : null;
    }

    private async Task<WriteResult> SendAsync(Transaction write, IdempotencyToken? token = null)
    {
        string key = write.Operations[0].Key;
        return Accept(key, await _sender.SendAsync(write, clientGroup: key, CancellationToken.None, token));
    }

    private WriteResult Accept(string key, WriteResult result)
    {
        all.OnReply(key.TrimEnd("0123456789".ToCharArray()));
        pump.Require(result.IsAcknowledged || !all.AllowsNoFailure, $"{key} has got {result.Outcome}: {result.Detail}");
        return result;
    }

    private Task PauseAsync() =>
        Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, SimPrograms.MaxPauseMilliseconds)), cluster.Time);
}
