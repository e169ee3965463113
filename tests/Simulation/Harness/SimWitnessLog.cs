using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Simulation.Harness;

/// <summary>
/// The witness's log of one process, on the disk of its store. Operations are delayed and run one after the other,
/// apart from those of the store.
/// </summary>
internal sealed class SimWitnessLog(SimDisk disk, Pump pump, TimeProvider time, Func<double> errorRate) : IWitnessLog
{
    private static readonly TimeSpan WaitStep = TimeSpan.FromMilliseconds(10);

    private Task _tail = Task.CompletedTask;

    public WitnessLogState State => disk.Content.WitnessLog.State;

    public Task AppendAsync(long id, Batch? batch, LogPosition commit) =>
        WriteAsync(log => log.AppendAsync(id, batch, commit));

    public async Task<WitnessPage> ReadAsync(long id, long offset, long after)
    {
        await _tail;
        return await disk.Content.WitnessLog.ReadAsync(id, offset, after);
    }

    public Task ClearAsync(bool setsAside) => WriteAsync(log => log.ClearAsync(setsAside));

    private async Task WriteAsync(Func<IWitnessLog, Task> operation)
    {
        var completion = new TaskCompletionSource();
        Task previous = _tail;
        _tail = completion.Task;
        await previous;
        try
        {
            TimeSpan began = pump.Elapsed;
            while (pump.Elapsed - began < disk.Slowness)
            {
                await Task.Delay(WaitStep, time);
            }

            await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.NextDouble() * 2), time);
            bool fails = pump.Random.NextDouble() < errorRate();
            Task result = Task.CompletedTask;
            if (!fails || pump.Random.Next(2) == 0)
            {
                disk.Execute(store => result = operation(store.WitnessLog), synced: true, time.GetUtcNow());
            }

            await (fails ? Task.FromException(new IOException(SimStore.WriteError)) : result);
        }
        finally
        {
            completion.SetResult();
        }
    }
}
