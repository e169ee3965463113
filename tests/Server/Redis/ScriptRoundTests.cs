using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Scripts;
using Diststore.Server.Redis.Sessions;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Redis;

/// <summary>The calls that scripts make to the cluster, with a clock that stands still.</summary>
public sealed class ScriptRoundTests
{
    private readonly FakeCluster _cluster = new();

    [Fact]
    public async Task Beyond_64_rounds_a_script_waits_until_one_ends()
    {
        var loads = Enumerable.Range(0, 65).ToDictionary(static i => $"k{i}", static _ => new TaskCompletionSource());
        int begun = 0;
        _cluster.BeforeCommand = load =>
        {
            Interlocked.Increment(ref begun);
            return loads[load.Keys[0]].Task;
        };

        // A round that may begin sends its load before the call returns.
        Task<string>[] scripts = [.. loads.Keys.Select(key => RunAsync(CommandOf($"EVAL return(1) 1 {key}", key)))];
        Assert.Equal(64, begun);

        loads["k0"].SetResult();
        await Eventually.TrueAsync(() => Volatile.Read(ref begun) == 65);
        Array.ForEach([.. loads.Values], static load => load.TrySetResult());
        Assert.All(await Task.WhenAll(scripts), static reply => Assert.Equal(":1\r\n", reply));
    }

    [Theory]
    [InlineData("watched", "*-1\r\n")]
    [InlineData("k", "*1\r\n+OK\r\n")]
    public async Task A_key_that_is_set_and_deleted_before_the_commit_aborts_a_transaction_only_if_it_is_watched(
        string key,
        string expected
    )
    {
        _cluster.BeforeCommand = command =>
        {
            if (!command.ReadsValues)
            {
                _cluster.Entries[key] = new Entry(key, null, null, new LogPosition(1, 2));
            }

            return Task.CompletedTask;
        };
        Command script = CommandOf("EVAL return(redis.call('set',KEYS[1],1)) 1 k", "k");

        Assert.Equal(
            expected,
            await RunAsync(CommandOf("EXEC", "watched") with { Parts = [script], Versions = [LogPosition.Zero] })
        );
    }

    [Fact]
    public async Task A_transaction_reads_each_of_its_scripts_once()
    {
        string[] digests = [Store("return(1)"), Store("return(2)")];
        Command[] parts = [.. Enumerable.Range(0, 100).Select(i => CommandOf($"EVALSHA {digests[i % 2]} 0 {i}"))];

        Command resolved = await _cluster.Backend.Scripts.ResolveAsync(
            CommandOf("EXEC") with
            {
                Parts = parts,
            },
            _cluster.Backend.Time.GetTimestamp()
        );

        Assert.Equal(2, _cluster.Gets);
        Assert.Equal(
            Enumerable.Range(0, 100).Select(static i => $"EVAL return({1 + (i % 2)}) 0 {i}"),
            resolved.Parts!.Select(static part => string.Join(' ', part.Arguments.Select(Encoding.Latin1.GetString)))
        );

        string Store(string script)
        {
            byte[] source = Encoding.Latin1.GetBytes(script);
            string digest = ScriptStore.DigestOf(source),
                key = ScriptStore.Prefix + digest;
            _cluster.Entries[key] = new Entry(key, source, null, new LogPosition(1, 1));
            return digest;
        }
    }

    [Fact]
    public async Task A_transaction_whose_time_is_over_reads_no_further_script()
    {
        long began = _cluster.Backend.Time.GetTimestamp() - Backend.MaxWait.Ticks;

        (_, string? error) = await _cluster.Backend.Scripts.FindAsync(
            Encoding.Latin1.GetBytes(ScriptStore.DigestOf([])),
            began
        );

        Assert.Equal(("LOADING", 0), (error?.Split(' ')[0], _cluster.Gets));
    }

    private static Command CommandOf(string text, params string[] keys) =>
        new(Array.ConvertAll(text.Split(' '), Encoding.Latin1.GetBytes), keys);

    private async Task<string> RunAsync(Command command)
    {
        RunOutcome outcome = await _cluster
            .Backend.ScriptRunner.RunAsync([command], _cluster.Backend.Time.GetTimestamp())
            .WaitAsync(Eventually.Timeout);
        return outcome.Error ?? Encoding.Latin1.GetString(outcome.Result!.Replies[0]!);
    }
}
