using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.Core.Concurrency;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>Large commands that never end, or whose primary dies.</summary>
[Trait("Category", "nightly")]
[Collection(nameof(Alone))]
[Trait("Part", "redis")]
public sealed class RedisBacklogFaultTests(ITestOutputHelper output)
{
    private const int Keys = 40_000;
    private const int ValueBytes = 1000;
    private const int KeysPerCommand = 1000;

    // The primary writes the values twice: when it appends the batch, and when it applies it.
    private const long BytesInAppend = Keys * ValueBytes / 4;
    private const long BytesInApply = (Keys * ValueBytes) + (2 * BytesInAppend);

    private const string EndlessScript = "while true do redis.call('INCR', KEYS[1]) end";

    // The second loop makes the evaluation long enough to be hit.
    private const string LargeScript = """
        local value = string.rep('x', tonumber(ARGV[2]))
        for i = 1, tonumber(ARGV[1]) do redis.call('SET', 'key:' .. i, value) end
        for i = 1, 500000 do redis.call('EXISTS', KEYS[1]) end
        return redis.call('INCR', KEYS[1])
        """;

    private static readonly TimeSpan MaxCommandTime = TimeSpan.FromSeconds(2);

    // Covers a second attempt, the pause of ten times its length, and the next one.
    private static readonly TimeSpan RepeatTime = 13 * MaxCommandTime;

    // Longer than the first attempt of a script.
    private static readonly TimeSpan HeldUpTime = TimeSpan.FromMilliseconds(400);

    private readonly int _port = Ports.Free(1, [IPAddress.Any])[0];

    /// <summary>A step of a write at the primary.</summary>
    public enum WriteStep
    {
        Evaluation,
        Append,
        Apply,
    }

    [Fact]
    public async Task An_endless_script_changes_nothing_and_others_write_for_most_of_the_time()
    {
        await using ProcessCluster cluster = await StartAsync($"Redis:MaxCommandTime={MaxCommandTime}");
        (ClusterView before, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        var server = new IPEndPoint(third.Address, _port);
        using Wire wire = await Wire.ConnectAsync(_port, third.Address);
        using Bystander bystander = await Bystander.StartAsync(server, network: null, cluster[before.Primary!]);

        List<string> replies = [];
        var clock = Stopwatch.StartNew();
        while (clock.Elapsed < RepeatTime)
        {
            replies.Add(await wire.AskAsync($"EVAL {Wire.Quote(EndlessScript)} 1 counter"));
        }

        await bystander.StopAndCheckAsync();
        output.WriteLine($"a second client: {bystander}");
        foreach ((string reply, int count) in replies.CountBy(static reply => reply))
        {
            output.WriteLine($"{count} times {reply}");
        }

        Assert.Contains("Redis:MaxCommandTime", replies[0], StringComparison.Ordinal);
        Assert.All(replies, static reply => Assert.Matches("^-(?!UNKNOWN)", reply));
        Assert.Equal(":0", await wire.AskAsync("EXISTS counter"));
        Assert.Equal(before.Epoch, (await third.Http.ClusterAsync()).Epoch);
        Assert.True(bystander.WritableShare > 0.5, $"{bystander}");
    }

    [Theory]
    [InlineData(WriteStep.Evaluation)]
    [InlineData(WriteStep.Append)]
    [InlineData(WriteStep.Apply)]
    public async Task A_large_command_takes_effect_once_and_gets_its_reply_if_the_primary_dies(WriteStep step)
    {
        await using ProcessCluster cluster = await StartAsync();
        (ClusterView view, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        SiloProcess primary = cluster[view.Primary!];
        using Wire wire = await Wire.ConnectAsync(_port, third.Address);
        using Wire other = await Wire.ConnectAsync(_port, third.Address);
        Assert.Equal(":1", await other.AskAsync($"EVAL {Wire.Quote("return redis.call('INCR', 'other')")} 0"));

        long bytesBefore = WrittenBytes(primary);
        long Written() => WrittenBytes(primary) - bytesBefore;
        Task<string> command = wire.AskAsync($"EVAL {Wire.Quote(LargeScript)} 1 runs {Keys} {ValueBytes}");
        if (step == WriteStep.Evaluation)
        {
            await Eventually.TrueAsync(async () => command.IsCompleted || await IsWriteHeldUpAsync(other));
        }
        else
        {
            // An append takes less time than Eventually waits between two polls.
            long bytes = step == WriteStep.Append ? BytesInAppend : BytesInApply;
            SpinWait.SpinUntil(() => command.IsCompleted || Written() >= bytes, Eventually.Timeout);
        }

        bool wasAnswered = command.IsCompleted;
        long written = Written();
        primary.Kill();
        string reply = await command;
        output.WriteLine($"killed after {written} written bytes; the reply is {reply}");
        Assert.False(wasAnswered, $"the command ended before the kill: {reply}");
        Assert.True(step != WriteStep.Evaluation || written < BytesInAppend, "the evaluation ended before the kill");
        Assert.Equal(":1", reply);
        await AssertHasRunOnceAsync(third);

        // The killed node has a part of the batch on its disk. It must end with the same data.
        await cluster.StartAgainAsync();
        await cluster.FailOverToAsync(primary, Eventually.Timeout);
        await AssertHasRunOnceAsync(primary);
    }

    [Fact]
    public async Task A_script_does_not_run_at_the_next_primary_after_its_kill_has_got_OK()
    {
        await using ProcessCluster cluster = await StartAsync($"Redis:MaxCommandTime={3 * MaxCommandTime}");
        (ClusterView view, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        using Wire wire = await Wire.ConnectAsync(_port, third.Address);
        using Wire other = await Wire.ConnectAsync(_port, third.Address);
        using Wire admin = await Wire.ConnectAsync(_port, third.Address);
        Task<string> script = wire.AskAsync($"EVAL {Wire.Quote(EndlessScript)} 1 counter");
        await Eventually.TrueAsync(async () => script.IsCompleted || await IsWriteHeldUpAsync(other));

        // The primary dies before it could go on without the secondary.
        cluster[view.Secondary!].Process.Pause();
        Task<string> kill = admin.AskAsync("SCRIPT KILL");
        await kill.EndsWithinAsync(HeldUpTime, TimeProvider.System);
        cluster[view.Primary!].Kill();
        cluster[view.Secondary!].Process.Resume();

        string killReply = await kill;
        string scriptReply = await script;
        output.WriteLine($"the kill has got {killReply}, and the script {scriptReply}");
        Assert.True(killReply != "+OK" || scriptReply.EndsWith("SCRIPT KILL", StringComparison.Ordinal), scriptReply);
    }

    // Counts the bytes that the process has written to files. It sends to sockets with other system calls.
    private static long WrittenBytes(SiloProcess node)
    {
        string line = File.ReadLines($"/proc/{node.Process.Id}/io")
            .Single(static line => line.StartsWith("wchar:", StringComparison.Ordinal));
        return long.Parse(line.Split(' ')[1], CultureInfo.InvariantCulture);
    }

    private static async Task<bool> IsWriteHeldUpAsync(Wire wire)
    {
        Task write = wire.AskAsync("INCR other");
        Task late = Task.Delay(HeldUpTime, TimeProvider.System); // a refused write is repeated without an event
        return await Task.WhenAny(write, late) == late;
    }

    private async Task<ProcessCluster> StartAsync(params string[] settings)
    {
        ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={_port}", .. settings] }
        );
        try
        {
            await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    private async Task AssertHasRunOnceAsync(SiloProcess node)
    {
        var server = new IPEndPoint(node.Address, _port);
        int found = 0;
        foreach (int[] numbers in Enumerable.Range(1, Keys).Chunk(KeysPerCommand))
        {
            string keys = string.Join(' ', numbers.Select(static number => $"key:{number}"));
            string reply = await RedisPeers.AskAsync(server, $"EXISTS {keys}");
            found += int.Parse(reply.AsSpan(1), CultureInfo.InvariantCulture);
        }

        string runs = await RedisPeers.AskAsync(server, "GET runs");
        Assert.True((found, runs) is (Keys, "1"), $"{node.Name} has {found} keys, and runs is {runs}");
    }
}
