using System.Text;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Client.Tests.Cli;

/// <summary><c>apply</c>, <c>history</c> and <c>rollback</c>, and the media types of <c>put</c> and <c>import</c>.</summary>
public sealed class ConfiguringTests : IAsyncLifetime, IDisposable
{
    private const string Prefix = "config/shop/";

    private readonly TempDirectory _folder = new();
    private readonly TestTime _time = new() { Runs = true };
    private DiststoreTestNode _node = null!;
    private DiststoreClient _client = null!;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartWithRedisAsync(time: _time, hasHistory: true);
        _client = _node.CreateClient();
    }

    public async Task DisposeAsync() => await _node.DisposeAsync();

    public void Dispose()
    {
        _client.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_folder_is_applied_and_only_its_difference_is_written()
    {
        Save("Db.json", """{"Host":"db1"} // a comment""");
        Save("mail/From", "shop@example.org\r\n");
        Save("Banner", "one\ntwo\n");
        Save(".git/config", "skipped");
        await File.WriteAllBytesAsync(_folder["logo"], [0xFF, 0, 10]);
        await _client.PutAsync(Prefix + "Old", "1");

        await ApplyAsync(1, "--dry-run");
        await ApplyAsync(0);
        Assert.Equal(
            [
                "Banner text/plain one\ntwo\n",
                """Db application/json {"Host":"db1"} // a comment""",
                "Old text/plain 1",
                "logo application/octet-stream \uFFFD\0\n",
                "mail/From text/plain shop@example.org",
            ],
            await EntriesAsync()
        );

        Save("Db.json", """{"Host":"db2"}""");
        Assert.Equal(
            $$"""
            ~ {{Prefix}}Db  {"Host":"db1"} // a comment -> {"Host":"db2"}
            - {{Prefix}}Old  1

            """.ReplaceLineEndings("\n"),
            (await ApplyAsync(0, "--prune")).Output
        );
        await ApplyAsync(0, "--prune", "--dry-run");
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    public async Task Files_with_a_byte_order_mark_give_the_same_keys(string encoding)
    {
        await File.WriteAllTextAsync(_folder["a.json"], "\"ü\"", Encoding.GetEncoding(encoding));
        await File.WriteAllTextAsync(_folder["b"], "ü\r\n", Encoding.GetEncoding(encoding));

        await ApplyAsync(0);

        Assert.Equal(["a application/json \"ü\"", "b text/plain ü"], await EntriesAsync());
    }

    [Theory]
    [InlineData("a.json", "{", "a.json is not valid JSON")]
    [InlineData("good.json", "1", "has the same key as another file")]
    public async Task A_wrong_file_is_named_and_nothing_is_written(string name, string text, string message)
    {
        Save("good", "1");
        Save(name, text);

        Assert.Contains(message, (await ApplyAsync(2)).Error, StringComparison.Ordinal);

        Assert.Empty(await EntriesAsync());
    }

    [Fact]
    public async Task An_empty_folder_and_a_prefix_without_its_slash_never_prune()
    {
        await _client.PutAsync(Prefix + "a", "1");

        await ApplyAsync(2, "--prune");
        Save("b", "1");
        await RunAsync(2, "apply", _folder.Path, "--prefix", "config/sho", "--prune");

        Assert.Single(await EntriesAsync());
    }

    [Theory]
    [InlineData(256, 0)]
    [InlineData(257, 2)]
    public async Task More_changes_than_one_transaction_takes_need_a_confirmation(int files, int code)
    {
        Enumerable.Range(0, files).ToList().ForEach(i => Save($"{i}", "1"));

        await ApplyAsync(code);
        Assert.Equal(code == 0 ? files : 0, (await EntriesAsync()).Length);

        await ApplyAsync(0, "--yes");
        Assert.Equal(files, (await EntriesAsync()).Length);
    }

    [Fact]
    public async Task A_key_returns_to_its_last_state_or_to_a_version()
    {
        const string Key = Prefix + "a";
        WriteResult first = await _client.PutAsync(Key, "{}", new PutOptions { ContentType = "application/json" });
        await _client.TouchAsync(Key, Expiry.Never);
        await _client.PutAsync(Key, "2");
        await _client.DeleteAsync(Key);

        await RunAsync(0, "rollback", Key);
        Assert.Equal(["a text/plain 2"], await EntriesAsync());
        await RunAsync(0, "rollback", Key, "--to", $"{first.Version}");
        Assert.Equal(["a application/json {}"], await EntriesAsync());
        await RunAsync(1, "rollback", Key, "--to", "1-999");
        await RunAsync(2, "rollback", Key, "--to", "999");

        string[] lines = (await RunAsync(0, "history", Key)).Output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(["2", "(absent)", "2", "{}", "(absent)"], lines.Select(static line => line.Split('\t')[^1]));
        Assert.Contains(
            "\"text\":\"{}\"",
            (await RunAsync(0, "history", Key, "-o", "json")).Output,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_prefix_returns_to_a_time()
    {
        await _client.PutAsync(Prefix + "changed", "old");
        await _client.PutAsync(Prefix + "deleted", "old");
        await _client.PutAsync(Prefix + "same", "old");
        string[] before = await EntriesAsync();
        _time.Advance(TimeSpan.FromHours(1));
        await _client.PutAsync(Prefix + "changed", "new");
        await _client.PutAsync(Prefix + "changed", "newer");
        await _client.DeleteAsync(Prefix + "deleted");
        await _client.PutAsync(Prefix + "added", "new");

        await RunAsync(2, "rollback", "--prefix", Prefix, "--to", "10m");
        await RunAsync(2, "rollback", "--prefix", Prefix, "--to", "2020-01-01T10:00:00", "--yes");
        await RunAsync(0, "rollback", "--prefix", Prefix, "--to", "10m", "--yes");

        Assert.Equal(before, await EntriesAsync());
    }

    [Theory]
    [InlineData("trimmed")]
    [InlineData("forgotten")]
    [InlineData("long")]
    public async Task A_rollback_beyond_a_history_names_the_key_and_changes_nothing(string kind)
    {
        await _client.PutAsync(Prefix + kind, new string('v', kind == "long" ? (1 << 20) + 1 : 1));
        _time.Advance(TimeSpan.FromHours(1));
        await _client.PutAsync(Prefix + "other", "1");
        for (int i = 0; i < (kind == "trimmed" ? 21 : 1); i++)
        {
            await _client.PutAsync(Prefix + kind, $"{i}");
        }

        if (kind == "forgotten")
        {
            await RunAsync(0, "history", Prefix + kind, "--forget");
            await RunAsync(1, "rollback", Prefix + kind);
        }

        CliRun run = await RunAsync(1, "rollback", "--prefix", Prefix, "--to", "10m", "--yes");

        Assert.EndsWith($": {Prefix}{kind}\n", run.Error, StringComparison.Ordinal);
        Assert.Equal(2, (await EntriesAsync()).Length);
    }

    [Fact]
    public async Task A_rollback_to_the_time_of_a_change_says_that_the_change_stays()
    {
        await _client.PutAsync(Prefix + "a", "good");
        _time.Advance(TimeSpan.FromHours(1));
        await _client.PutAsync(Prefix + "a", "bad");
        string time = (await RunAsync(0, "history", Prefix + "a")).Output.Split('\t')[0];

        CliRun run = await RunAsync(0, "rollback", "--prefix", Prefix, "--to", time);

        Assert.Contains("give an earlier time", run.Error, StringComparison.Ordinal);
        Assert.Equal(["a text/plain bad"], await EntriesAsync());
    }

    [Fact]
    public async Task Keys_without_a_history_are_not_rolled_back()
    {
        await _client.PutAsync("sessions/a", "1");

        Assert.Contains(
            "History:Prefixes",
            (await RunAsync(1, "rollback", "sessions/a")).Error,
            StringComparison.Ordinal
        );
        await RunAsync(1, "rollback", "--prefix", "", "--to", "1m", "--yes");
    }

    [Fact]
    public async Task A_put_keeps_the_type_of_JSON_and_refuses_other_text()
    {
        await RunAsync(0, "put", Prefix + "Db", "{}", "--content-type", "application/json");

        await RunAsync(0, "put", Prefix + "Db", """{"Host":"db2"}""");
        await RunAsync(2, "put", Prefix + "Db", "{Host:db3}");

        Assert.Equal(["""Db application/json {"Host":"db2"}"""], await EntriesAsync());
    }

    [Fact]
    public async Task An_export_of_Consul_is_imported()
    {
        Save(
            "consul.json",
            """
            [
                {"key": "config/shop/", "flags": 0, "value": ""},
                {"key": "config/shop/Db", "flags": 0, "value": "eyJhIjoxfQ=="},
                {"key": "config/shop/Empty", "flags": 7, "value": null},
                {"key": "config/shop/Page", "flags": 0, "value": "e3t4fX0="}
            ]
            """
        );

        await RunAsync(0, "import", _folder["consul.json"]);

        Assert.Equal(
            ["""Db application/json {"a":1}""", "Empty text/plain ", "Page text/plain {{x}}"],
            await EntriesAsync()
        );
    }

    [Fact]
    public async Task Another_array_is_not_taken_for_an_export_of_Consul()
    {
        Save("array.json", """[{"key": "config/shop/Db", "text": "db1"}]""");

        await RunAsync(2, "import", _folder["array.json"]);

        Assert.Empty(await EntriesAsync());
    }

    [Fact]
    public async Task A_rollback_restores_a_long_file()
    {
        string dashboard = new('d', 1 << 20);
        await _client.PutAsync(Prefix + "dashboard", dashboard);
        _time.Advance(TimeSpan.FromHours(1));
        await _client.PutAsync(Prefix + "dashboard", "broken");

        await RunAsync(0, "rollback", "--prefix", Prefix, "--to", "10m", "--yes");

        Assert.Equal([$"dashboard text/plain {dashboard}"], await EntriesAsync());
    }

    [Fact]
    public async Task After_the_correction_of_a_clock_a_rollback_undoes_no_older_change()
    {
        await _client.PutAsync(Prefix + "a", "1");
        await _client.PutAsync(Prefix + "b", "1");
        _time.JumpWall(TimeSpan.FromMinutes(-10));
        await _client.PutAsync("other", "1");
        _time.Advance(TimeSpan.FromSeconds(40));
        await _client.PutAsync(Prefix + "a", "2");

        CliRun tooEarly = await RunAsync(1, "rollback", "--prefix", Prefix, "--to", "60s", "--yes");
        await RunAsync(0, "rollback", "--prefix", Prefix, "--to", "30s", "--yes");

        Assert.Contains("when the cluster's time was corrected", tooEarly.Error);
        Assert.Equal(["a text/plain 1", "b text/plain 1"], await EntriesAsync());
    }

    [Fact]
    public async Task A_rollback_makes_a_key_permanent_again_that_has_got_an_expiry()
    {
        await _client.PutAsync(Prefix + "a", "good");
        _time.Advance(TimeSpan.FromHours(1));
        await RunAsync(0, "touch", Prefix + "a", "--ttl", "100");
        await _client.PutAsync(Prefix + "a", "bad");
        _time.Advance(TimeSpan.FromMinutes(1));

        await RunAsync(0, "rollback", Prefix + "a", "--to", "10m");

        Assert.Equal(["a text/plain good"], await EntriesAsync());
    }

    [Theory]
    [InlineData(Prefix + "a")]
    [InlineData("--prefix", Prefix, "--to", "10m", "--yes")]
    public async Task A_rollback_is_refused_if_the_token_may_not_write(params string[] arguments)
    {
        await _node.DisposeAsync();
        string[] tokens = [TestConfiguration.Line("root", "admin", "a"), TestConfiguration.Line("shop", "read", "r")];
        _node = await DiststoreTestNode.StartWithRedisAsync(
            options => options.UseTokens(tokens),
            time: _time,
            hasHistory: true
        );
        Save("admin", "a");
        Save("reader", "r");
        await RunAsync(0, "put", Prefix + "a", "1", "--token-file", _folder["admin"]);
        _time.Advance(TimeSpan.FromHours(1));
        await RunAsync(0, "put", Prefix + "a", "2", "--token-file", _folder["admin"]);

        CliRun run = await RunAsync(5, ["rollback", .. arguments, "--token-file", _folder["reader"]]);

        Assert.Contains("need the right to write", run.Error);
    }

    [Fact]
    public async Task A_history_says_if_changes_are_missing()
    {
        await _client.PutAsync(Prefix + "a", "1");
        Assert.Equal("", (await RunAsync(0, "history", Prefix + "a")).Error);
        _time.Advance(TimeSpan.FromHours(1));

        // These are too many changes for records.
        string[] pairs = [.. Enumerable.Range(0, 10_001).Select(static i => $"{Prefix}{i} 1")];
        using (Wire redis = await Wire.ConnectAsync(_node.RedisPort))
        {
            Assert.Equal("+OK", await redis.AskAsync($"MSET {Prefix}a 2 {string.Join(' ', pairs)}"));
        }

        Assert.Contains("may be missing", (await RunAsync(0, "history", Prefix + "a")).Error);
        Assert.Contains("may be missing", (await RunAsync(0, "history", "--prefix", Prefix)).Error);
        Assert.Contains("changes before", (await RunAsync(0, "history", "--prefix", "")).Error);
        Assert.Contains("no change is recorded since", (await RunAsync(1, "history", Prefix + "1")).Error);
    }

    [Fact]
    public async Task A_history_says_that_a_former_value_has_expired()
    {
        await RunAsync(0, "put", Prefix + "a", "1", "--ttl", "1m");
        await _client.PutAsync(Prefix + "a", "2");
        _time.Advance(TimeSpan.FromHours(1));

        Assert.Contains("(1 bytes, expired)", (await RunAsync(0, "history", Prefix + "a")).Output);
    }

    private void Save(string name, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(_folder[name])!);
        File.WriteAllText(_folder[name], text);
    }

    private async Task<string[]> EntriesAsync() =>
        await _client
            .ListEntriesAsync(Prefix)
            .Select(static entry => $"{entry.Key[Prefix.Length..]} {entry.ContentType.Split(';')[0]} {entry.GetText()}")
            .ToArrayAsync();

    private Task<CliRun> ApplyAsync(int code, params string[] options) =>
        RunAsync(code, ["apply", _folder.Path, "--prefix", Prefix, .. options]);

    private async Task<CliRun> RunAsync(int code, params string[] args)
    {
        CliRun run = await CliRun.OfAsync([], canAsk: false, [.. args, "--url", $"{_node.Address}"]);
        Assert.True(run.Code == code, $"{run.Code}: {run.Output}{run.Error}");
        return run;
    }
}
