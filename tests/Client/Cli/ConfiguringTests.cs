using System.Text;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Client.Tests.Cli;

/// <summary><c>apply</c>, <c>history</c> and <c>rollback</c>, and the media types of <c>put</c> and <c>import</c>.</summary>
public sealed class ConfiguringTests : ConfiguringFixture
{
    [Fact]
    public async Task A_folder_is_applied_and_only_its_difference_is_written()
    {
        Save("Db.json", """{"Host":"db1",} // a comment""");
        Save("mail/From", "shop@example.org\r\n");
        Save("Banner", "one\ntwo\n");
        Save(".git/config", "skipped");
        await File.WriteAllBytesAsync(Folder["logo"], [0xFF, 0, 10]);
        await Client.PutAsync(Prefix + "Old", "1");

        await ApplyAsync(1, "--dry-run");
        await ApplyAsync(0);
        Assert.Equal(
            [
                "Banner text/plain one\ntwo\n",
                "Db application/json {\n  \"Host\": \"db1\"\n}\n",
                "Old text/plain 1",
                "logo application/octet-stream \uFFFD\0\n",
                "mail/From text/plain shop@example.org",
            ],
            await EntriesAsync()
        );

        Save("Db.json", """{"Host":"db2"}""");
        Assert.Equal($"~ {Prefix}Db\n- {Prefix}Old\n", (await ApplyAsync(0, "--prune")).Output);
        await ApplyAsync(0, "--prune", "--dry-run");
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    public async Task Files_with_a_byte_order_mark_give_the_same_keys(string encoding)
    {
        await File.WriteAllTextAsync(Folder["a.json"], "\"ü\"", Encoding.GetEncoding(encoding));
        await File.WriteAllTextAsync(Folder["b"], "ü\r\n", Encoding.GetEncoding(encoding));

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
        await Client.PutAsync(Prefix + "a", "1");

        await ApplyAsync(2, "--prune");
        Save("b", "1");
        await RunAsync(2, "apply", Folder.Path, "--prefix", "config/sho", "--prune");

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
        WriteResult first = await Client.PutAsync(Key, "{}", new PutOptions { ContentType = "application/json" });
        await Client.TouchAsync(Key, Expiry.Never);
        await Client.PutAsync(Key, "2");
        await Client.DeleteAsync(Key);

        await RunAsync(0, "rollback", Key);
        Assert.Equal(["a text/plain 2"], await EntriesAsync());
        await RunAsync(0, "rollback", Key, "--to", $"{first.Version}");
        Assert.Equal(["a application/json {}"], await EntriesAsync());
        await RunAsync(1, "rollback", Key, "--to", "1-999");
        await RunAsync(2, "rollback", Key, "--to", "999");

        string[] lines = (await RunAsync(0, "history", Key)).Output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(
            ["(1 bytes)", "(absent)", "(1 bytes)", "(2 bytes)", "(absent)"],
            lines.Select(static line => line.Split('\t')[5])
        );
        Assert.Contains(
            "\"text\":\"{}\"",
            (await RunAsync(0, "history", Key, "-o", "json")).Output,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_prefix_returns_to_a_time()
    {
        await Client.PutAsync(Prefix + "changed", "old");
        await Client.PutAsync(Prefix + "deleted", "old");
        await Client.PutAsync(Prefix + "same", "old");
        string[] before = await EntriesAsync();
        Time.Advance(TimeSpan.FromHours(1));
        await Client.PutAsync(Prefix + "changed", "new");
        await Client.PutAsync(Prefix + "changed", "newer");
        await Client.DeleteAsync(Prefix + "deleted");
        await Client.PutAsync(Prefix + "added", "new");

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
        await Client.PutAsync(Prefix + kind, new string('v', kind == "long" ? (1 << 20) + 1 : 1));
        Time.Advance(TimeSpan.FromHours(1));
        await Client.PutAsync(Prefix + "other", "1");
        for (int i = 0; i < (kind == "trimmed" ? 21 : 1); i++)
        {
            await Client.PutAsync(Prefix + kind, $"{i}");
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
        await Client.PutAsync(Prefix + "a", "good");
        Time.Advance(TimeSpan.FromHours(1));
        await Client.PutAsync(Prefix + "a", "bad");
        string time = (await RunAsync(0, "history", Prefix + "a")).Output.Split('\t')[0];

        CliRun run = await RunAsync(0, "rollback", "--prefix", Prefix, "--to", time);

        Assert.Contains("give an earlier time", run.Error, StringComparison.Ordinal);
        Assert.Equal(["a text/plain bad"], await EntriesAsync());
    }

    [Fact]
    public async Task Keys_without_a_history_are_not_rolled_back()
    {
        await Client.PutAsync("sessions/a", "1");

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

        await RunAsync(0, "import", Folder["consul.json"]);

        Assert.Equal(
            ["""Db application/json {"a":1}""", "Empty text/plain ", "Page text/plain {{x}}"],
            await EntriesAsync()
        );
    }

    [Theory]
    [InlineData("\r\n  \n\t[{\"key\": \"config/shop/a\", \"flags\": 0, \"value\": \"MQ==\"}]")]
    [InlineData("""[{"key": "config/shop/a", "value": "MQ=="}]""")]
    [InlineData("""[{"LockIndex":0,"Key":"config/shop/a","Flags":0,"Value":"MQ==","CreateIndex":5,"ModifyIndex":5}]""")]
    public async Task Each_file_that_Consul_imports_is_imported(string text)
    {
        Save("consul.json", text);

        await RunAsync(0, "import", Folder["consul.json"]);

        Assert.Equal(["a text/plain 1"], await EntriesAsync());
    }

    [Fact]
    public async Task A_key_in_two_namespaces_of_Consul_is_refused_and_one_below_redis_is_reported()
    {
        Save(
            "both.json",
            """[{"key":"config/shop/a","value":"MQ==","namespace":"x"},{"key":"config/shop/a","value":"Mg=="}]"""
        );
        Save("redis.json", """[{"key":"redis/1/host","value":"MQ==","namespace":"x"},{"key":"b","value":"Mg=="}]""");

        Assert.Contains(
            "namespaces or partitions: config/shop/a",
            (await RunAsync(2, "import", Folder["both.json"])).Error
        );
        Assert.Contains("another prefix: redis/1/host", (await RunAsync(0, "import", Folder["redis.json"])).Error);

        Assert.Empty(await EntriesAsync());
    }

    [Fact]
    public async Task Another_array_is_not_taken_for_an_export_of_Consul()
    {
        Save("array.json", """[{"key": "config/shop/Db", "text": "db1"}]""");

        await RunAsync(2, "import", Folder["array.json"]);

        Assert.Empty(await EntriesAsync());
    }

    [Fact]
    public async Task A_rollback_restores_a_long_file()
    {
        string dashboard = new('d', 1 << 20);
        await Client.PutAsync(Prefix + "dashboard", dashboard);
        Time.Advance(TimeSpan.FromHours(1));
        await Client.PutAsync(Prefix + "dashboard", "broken");

        await RunAsync(0, "rollback", "--prefix", Prefix, "--to", "10m", "--yes");

        Assert.Equal([$"dashboard text/plain {dashboard}"], await EntriesAsync());
    }

    [Fact]
    public async Task After_the_correction_of_a_clock_a_rollback_undoes_no_older_change()
    {
        await Client.PutAsync(Prefix + "a", "1");
        await Client.PutAsync(Prefix + "b", "1");
        Time.JumpWall(TimeSpan.FromMinutes(-10));
        await Client.PutAsync("other", "1");
        Time.Advance(TimeSpan.FromSeconds(40));
        await Client.PutAsync(Prefix + "a", "2");

        CliRun tooEarly = await RunAsync(1, "rollback", "--prefix", Prefix, "--to", "60s", "--yes");
        await RunAsync(0, "rollback", "--prefix", Prefix, "--to", "30s", "--yes");

        Assert.Contains("when the cluster's time was corrected", tooEarly.Error);
        Assert.Equal(["a text/plain 1", "b text/plain 1"], await EntriesAsync());
    }

    [Fact]
    public async Task A_rollback_makes_a_key_permanent_again_that_has_got_an_expiry()
    {
        await Client.PutAsync(Prefix + "a", "good");
        Time.Advance(TimeSpan.FromHours(1));
        await RunAsync(0, "touch", Prefix + "a", "--ttl", "100");
        await Client.PutAsync(Prefix + "a", "bad");
        Time.Advance(TimeSpan.FromMinutes(1));

        await RunAsync(0, "rollback", Prefix + "a", "--to", "10m");

        Assert.Equal(["a text/plain good"], await EntriesAsync());
    }

    [Theory]
    [InlineData(Prefix + "a")]
    [InlineData("--prefix", Prefix, "--to", "10m", "--yes")]
    public async Task A_rollback_is_refused_if_the_token_may_not_write(params string[] arguments)
    {
        await UseTokensAsync(TestConfiguration.Line("root", "admin", "a"), TestConfiguration.Line("shop", "read", "r"));
        Save("admin", "a");
        Save("reader", "r");
        await RunAsync(0, "put", Prefix + "a", "1", "--token-file", Folder["admin"]);
        Time.Advance(TimeSpan.FromHours(1));
        await RunAsync(0, "put", Prefix + "a", "2", "--token-file", Folder["admin"]);

        CliRun run = await RunAsync(5, ["rollback", .. arguments, "--token-file", Folder["reader"]]);

        Assert.Contains("need the right to write", run.Error);
    }

    [Fact]
    public async Task A_history_says_if_changes_are_missing()
    {
        await Client.PutAsync(Prefix + "a", "1");
        Assert.Equal("", (await RunAsync(0, "history", Prefix + "a")).Error);
        Time.Advance(TimeSpan.FromHours(1));

        // These are too many changes for records.
        string[] pairs = [.. Enumerable.Range(0, 10_001).Select(static i => $"{Prefix}{i} 1")];
        using (Wire redis = await Wire.ConnectAsync(Node.RedisPort))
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
        await Client.PutAsync(Prefix + "a", "2");
        Time.Advance(TimeSpan.FromHours(1));

        Assert.Contains("(1 bytes, expired)", (await RunAsync(0, "history", Prefix + "a")).Output);
    }
}
