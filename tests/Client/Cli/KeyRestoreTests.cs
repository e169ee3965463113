using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Redis;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Client.Tests.Cli;

/// <summary>Restores keys from one node in memory, which stands for the backup, into another.</summary>
public sealed class KeyRestoreTests : IAsyncLifetime
{
    private static readonly DateTimeOffset Tomorrow = new(DateTime.UtcNow.Date.AddDays(2));

    private readonly StringWriter _messages = new();
    private readonly List<IAsyncDisposable> _opened = [];
    private readonly List<DiststoreClient> _clients = [];
    private Terminal _terminal = null!;
    private (int Port, Connections By) _backup;
    private (int Port, Connections By) _cluster;

    public async ValueTask InitializeAsync()
    {
        _terminal = new Terminal(Stream.Null, Stream.Null, TextWriter.Null, _messages);
        _backup = await StartAsync();
        _cluster = await StartAsync();
    }

    public async ValueTask DisposeAsync()
    {
        _clients.ForEach(static client => client.Dispose());
        foreach (IAsyncDisposable opened in _opened)
        {
            await opened.DisposeAsync();
        }
    }

    [Fact]
    public async Task Missing_keys_return_as_they_were_and_others_stay()
    {
        await _backup.By.Http.TransactAsync(
            new DiststoreTransaction()
                .Put("jobs:typed", "1", "text/csv;x=y", Expiry.At(Tomorrow))
                .Put("redis/3/jobs:typed", "2", "no media type")
        );
        await SendAsync(
            _backup.Port,
            $"SET jobs:plain 1 PXAT {Tomorrow.ToUnixTimeMilliseconds()}",
            "MSET jobs:\0\u00ff 2 jobs:busy old other 1",
            "HSET jobs:hash a 1",
            $"PEXPIREAT jobs:hash {Tomorrow.ToUnixTimeMilliseconds()}",
            $"RPUSH jobs:list {string.Join(' ', Enumerable.Range(0, 3000))}",
            "RPUSH jobs:queue old",
            "SADD jobs:set a",
            "ZADD jobs:zset 0.5 a",
            "XADD jobs:stream 1-1 a b",
            "XGROUP CREATE jobs:stream g 0",
            "XREADGROUP GROUP g ann STREAMS jobs:stream >"
        );
        await SendAsync(_cluster.Port, "MSET jobs:busy new jobs:newer 1", "RPUSH jobs:queue new");

        Assert.Equal(9, await Restore().PreviewAsync("jobs:*"));
        Assert.Equal([":3"], await SendAsync(_cluster.Port, "DBSIZE"));
        Assert.Equal(new RestoreOutput(9, 0), await Restore().RunAsync("jobs:*"));

        string[] reads =
        [
            "MGET jobs:plain jobs:\0\u00ff jobs:typed",
            "PEXPIRETIME jobs:plain",
            "PEXPIRETIME jobs:typed",
            "PEXPIRETIME jobs:hash",
            "PEXPIRETIME jobs:list",
            "HGETALL jobs:hash",
            "LRANGE jobs:list 0 -1",
            "SMEMBERS jobs:set",
            "ZRANGE jobs:zset 0 -1 WITHSCORES",
            "XRANGE jobs:stream - +",
            "XPENDING jobs:stream g",
        ];
        Assert.Equal(await SendAsync(_backup.Port, reads), await SendAsync(_cluster.Port, reads));
        Assert.Equal("text/csv;x=y", (await _cluster.By.Http.GetAsync("jobs:typed"))!.ContentType);
        Assert.Equal("no media type", (await _cluster.By.Http.GetAsync("redis/3/jobs:typed"))!.ContentType);
        Assert.Equal(
            ["[new 1]", "[new]", ":0"],
            await SendAsync(_cluster.Port, "MGET jobs:busy jobs:newer", "LRANGE jobs:queue 0 -1", "EXISTS other")
        );
    }

    [Fact]
    public async Task A_large_value_keeps_a_media_type_that_is_invalid_in_dotnet()
    {
        await _backup.By.Http.TransactAsync(
            new DiststoreTransaction().Put("a", new byte[11 << 19], "application/pdf;")
        );

        Assert.Equal(new RestoreOutput(1, 0), await Restore().RunAsync("*"));

        Assert.Equal("application/pdf;", (await _cluster.By.Http.GetAsync("a"))!.ContentType);
    }

    [Fact]
    public async Task A_replacement_makes_only_the_matching_keys_equal_to_the_backup()
    {
        await _backup.By.Http.PutAsync("jobs:typed", "old");
        await SendAsync(_backup.Port, "SET jobs:a old", "RPUSH jobs:b old");
        await SendAsync(_cluster.Port, "RPUSH jobs:a new", "MSET jobs:b new jobs:typed new jobs:newer new other new");

        Assert.Equal(4, await Restore(replaces: true).PreviewAsync("jobs:*"));
        Assert.Contains("1 key would be deleted", _messages.ToString(), StringComparison.Ordinal);
        Assert.Equal(new RestoreOutput(3, 1), await Restore(replaces: true).RunAsync("jobs:*"));

        Assert.Equal(
            ["[old old new]", "[old]", ":0"],
            await SendAsync(_cluster.Port, "MGET jobs:a jobs:typed other", "LRANGE jobs:b 0 -1", "EXISTS jobs:newer")
        );
    }

    [Fact]
    public async Task A_replacement_of_all_keys_does_not_count_its_own()
    {
        await SendAsync(_backup.Port, "RPUSH a 1");

        Assert.Equal(new RestoreOutput(1, 0), await Restore(replaces: true).RunAsync("*"));
    }

    // Each key is written by a program as soon as the restore has begun, so the two race for it.
    [Fact]
    public async Task A_key_that_a_program_writes_meanwhile_keeps_its_value()
    {
        int[] numbers = [.. Enumerable.Range(0, 300)];
        await SendAsync(
            _backup.Port,
            [.. numbers.SelectMany(static n => (string[])[$"SET k{n}s old", $"RPUSH k{n}l old old"])]
        );
        await Task.WhenAll(numbers.Select(n => _backup.By.Http.PutAsync($"k{n}t", "old")));

        Task<RestoreOutput> restoring = Restore().RunAsync("k*");
        Dictionary<int, string> lengths = [];
        using Wire program = await Wire.ConnectAsync(_cluster.Port);
        foreach (int n in numbers)
        {
            lengths[n] = (await program.SendAsync($"MSET k{n}s new k{n}t new", $"RPUSH k{n}l new"))[1];
        }

        await restoring;
        foreach (int n in numbers)
        {
            string list = lengths[n] == ":1" ? "[new]" : "[old old new]";
            Assert.Equal(["[new new]", list], await program.SendAsync($"MGET k{n}s k{n}t", $"LRANGE k{n}l 0 -1"));
        }
    }

    [Fact]
    public async Task A_pattern_without_a_match_is_an_error_even_for_a_replacement()
    {
        await SendAsync(_backup.Port, "SET other 1");
        await SendAsync(_cluster.Port, "SET jobs:a 1");

        var error = await Assert.ThrowsAsync<CommandFailedException>(() =>
            Restore(replaces: true).PreviewAsync("jobs:*")
        );

        Assert.StartsWith("no key of the backup matches 'jobs:*'", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_remains_of_a_killed_restore_go_even_at_the_quota_and_a_similar_key_stays()
    {
        (int port, Connections full) = await StartAsync(quotaBytes: 10_000);
        await SendAsync(_backup.Port, "SET a 1");
        await SendAsync(
            port,
            "SET diststore-restore-notes 1",
            $"RPUSH diststore-restore-{Guid.NewGuid():N} {new string('x', 9_900)}"
        );
        Assert.StartsWith(
            "-OOM",
            (await SendAsync(port, $"SET diststore-restore-{Guid.NewGuid():N} 1"))[0],
            StringComparison.Ordinal
        );

        await new KeyRestore(_backup.By, full, replaces: false, _terminal, default).RunAsync("a");

        Assert.Equal([":2"], await SendAsync(port, "EXISTS a diststore-restore-notes"));
    }

    [Theory]
    [InlineData("RPUSH jobs:new", 1)]
    [InlineData("RPUSH jobs:queue", 0)]
    [InlineData("APPEND jobs:text", 0)]
    public async Task A_replacement_undoes_junk_that_has_filled_the_quota(string addJunk, int deleted)
    {
        (int port, Connections full) = await StartAsync(quotaBytes: 300_000);
        string value = new('v', 5000);
        await SendAsync(_backup.Port, $"RPUSH jobs:queue {value}", $"MSET jobs:text {value} jobs:lost {value}");
        await _backup.By.Http.PutAsync("jobs:typed", value);
        await SendAsync(port, $"RPUSH jobs:queue {value}", $"MSET jobs:text {value} other 1");
        await FillQuotaAsync(port, addJunk);
        var restore = new KeyRestore(_backup.By, full, replaces: true, _terminal, default);

        Assert.Equal(new RestoreOutput(4, deleted), await restore.RunAsync("jobs:*"));
        Assert.Equal(
            [$"[{value}]", $"[{value} {value} {value} 1]", ":5"],
            await SendAsync(port, "LRANGE jobs:queue 0 -1", "MGET jobs:text jobs:lost jobs:typed other", "DBSIZE")
        );
    }

    [Fact]
    public async Task A_replacement_that_meets_the_quota_spares_the_keys_that_have_not_grown()
    {
        (int port, Connections full) = await StartAsync(quotaBytes: 100_000);
        await SendAsync(_backup.Port, "RPUSH jobs:queue a", "SET jobs:text former");
        await SendAsync(port, "RPUSH jobs:queue a", "SET jobs:text short");
        await FillQuotaAsync(port, "APPEND other");
        var restore = new KeyRestore(_backup.By, full, replaces: true, _terminal, default);

        Assert.True((await Assert.ThrowsAsync<ErrorReplyException>(() => restore.RunAsync("jobs:*"))).Is("OOM"));

        Assert.Equal([":2"], await SendAsync(port, "EXISTS jobs:queue jobs:text"));
    }

    [Fact]
    public async Task The_two_ports_must_be_of_one_cluster()
    {
        await SendAsync(_backup.Port, "SET a 1");
        var mixed = new KeyRestore(
            _backup.By,
            _cluster.By with
            {
                Http = _backup.By.Http,
            },
            replaces: false,
            _terminal,
            default
        );

        await Assert.ThrowsAsync<UsageException>(() => mixed.RunAsync("*"));

        Assert.Equal([":0"], await SendAsync(_cluster.Port, "EXISTS a"));
    }

    [Theory]
    [InlineData("")]
    [InlineData("a b%")]
    [InlineData("\u00c3\u00a4")]
    [InlineData("a \u00ff%\u007f")]
    [InlineData("a\0")]
    [InlineData("redis/1/a")]
    [InlineData("%/a")]
    public async Task A_key_of_any_name_returns(string latin1)
    {
        byte[] name = Encoding.Latin1.GetBytes(latin1);
        await _backup.By.Redis.CallAsync(0, "SET", name, "1");
        await _backup.By.Redis.CallAsync(12, "SET", name, "1");

        Assert.Equal(new RestoreOutput(2, 0), await Restore().RunAsync("*"));
    }

    private static async Task FillQuotaAsync(int port, string addJunk)
    {
        foreach (int bytes in (int[])[20_000, 1000, 40])
        {
            await Eventually.TrueAsync("the quota is reached", async () =>
            {
                string[] replies = await SendAsync(port, $"{addJunk} {new string('x', bytes)}");
                return replies[0].StartsWith("-OOM", StringComparison.Ordinal);
            });
        }
    }

    private static async Task<string[]> SendAsync(int port, params string[] commands)
    {
        using Wire wire = await Wire.ConnectAsync(port);
        return await wire.SendAsync(commands);
    }

    private KeyRestore Restore(bool replaces = false) => new(_backup.By, _cluster.By, replaces, _terminal, default);

    private async Task<(int, Connections)> StartAsync(long quotaBytes = 0)
    {
        DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(
            MediaTypeTests.AllowLargeValues,
            quotaBytes
        );
        var options = new DiststoreClientOptions { Addresses = { node.Address } };
        var address = RedisAddress.Parse($"redis://127.0.0.1:{node.RedisPort}", "node");
        RedisClient redis = await RedisClient.ConnectAsync(address, "node", options, default);
        _opened.AddRange(redis, node);
        _clients.Add(new DiststoreClient(options));
        return (node.RedisPort, new Connections(redis, _clients[^1]));
    }
}
