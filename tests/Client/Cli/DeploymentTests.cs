using System.Text.Json.Nodes;
using Diststore.Cli.Configuring;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>The deployments of <c>apply</c> and <c>rollback --prefix</c>.</summary>
public sealed class DeploymentTests : ConfiguringFixture
{
    [Fact]
    public async Task Three_commits_of_two_authors_are_listed_and_undone()
    {
        Assert.SkipWhen(Programs.Find("git") is null, "git is not installed");
        Git("init", "-q");
        string[] first = await DeployAsync("Ann", "Begin", ("a", "1"), ("b", "1"));
        string[] second = await DeployAsync("Bö\e[2J", "Change\t\u202Eb", ("b", "2"));
        Save("uncommitted", "1");
        await DeployAsync("Ann", new string('s', 600), ("c", "3"));

        string[][] listed = await ListAsync();
        Assert.Equal(["2", "1", "2"], listed.Select(static cells => cells[3]));
        Assert.Matches(@"^[0-9a-f]{40,} \(uncommitted changes\)$", listed[0][5]);
        Assert.Matches("^[0-9a-f]{40,}$", listed[1][5]);
        Assert.Equal([@"Bö\x1B[2J", @"Change\t\xE2\x80\xAEb", "why"], listed[1][6..]);
        Assert.EndsWith($"\t{listed[1][0]}", (await RunAsync(0, "history", Prefix + "b")).Output.Split('\n')[0]);

        string ofKey = (await RunAsync(0, "history", Prefix + "b", "--deployments")).Output;
        Assert.StartsWith($"{listed[1][0]}\t", ofKey);

        Assert.Equal($"- {Prefix}c\n- {Prefix}uncommitted\n", (await RollBackAsync(1, "--dry-run")).Output);
        await RollBackAsync(0);
        Assert.Equal(second, await EntriesAsync());
        await RollBackAsync(0, "--to", listed[2][0]);
        Assert.Equal(first, await EntriesAsync());
        await RollBackAsync(0);
        Assert.Equal(second, await EntriesAsync());

        async Task<string[]> DeployAsync(string author, string subject, params (string Name, string Text)[] files)
        {
            Array.ForEach(files, file => Save(file.Name, file.Text));
            Git(["add", .. files.Select(static file => file.Name)]);
            Git(
                "-c",
                $"user.name={author}",
                "-c",
                "user.email=a@example.org",
                "commit",
                "-q",
                "--no-gpg-sign",
                "-m",
                subject
            );
            await ApplyAsync(0, "--message", "why");
            return await EntriesAsync();
        }

        void Git(params string[] arguments) => Programs.Run("git", ["-C", Folder.Path, .. arguments]);
    }

    [Fact]
    public async Task A_rollback_refuses_to_overwrite_a_change_by_hand_and_keeps_other_ones()
    {
        Save("a", "1");
        await ApplyAsync(0);
        Save("a", "2");
        await ApplyAsync(0);
        await Client.PutAsync(Prefix + "other", "by hand");

        Assert.EndsWith($"stay: {Prefix}other\n", (await RollBackAsync(0)).Error);
        await Client.PutAsync(Prefix + "a", "by hand");
        Assert.EndsWith($"overwrites: {Prefix}a\n", (await RollBackAsync(1)).Error);

        Assert.Equal(["a text/plain by hand", "other text/plain by hand"], await EntriesAsync());

        await RunAsync(0, "rollback", Prefix + "a");
        await RollBackAsync(0);
        Assert.Equal(["a text/plain 2", "other text/plain by hand"], await EntriesAsync());
    }

    [Theory]
    [InlineData(Prefix, false)]
    [InlineData("config/", false)]
    [InlineData(Prefix + "sub/", false)]
    [InlineData("config/blog/", true)]
    public async Task Of_two_deployments_that_have_read_the_same_state_one_wins(string otherPrefix, bool goesOn)
    {
        string? after = (await Client.Histories.ReadDeploymentsAsync(otherPrefix, 1, default)).After;
        Save("a", "1");
        await ApplyAsync(0);

        var other = new Difference(
            [],
            new() { [otherPrefix + "b"] = new FileEntry(otherPrefix + "b", [1], null, null) }
        );
        Exception? failure = await Record.ExceptionAsync(() =>
            other.WriteAsync(Client, new(otherPrefix, after, new()), default)
        );

        Assert.Equal(goesOn ? null : ExitCode.Negative, (failure as CommandFailedException)?.Code);
        Assert.Equal(goesOn, await Client.GetAsync(otherPrefix + "b") is not null);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_deployment_that_breaks_off_is_undone_with_its_repeat_and_cannot_go_on_after_another(
        bool repeats
    )
    {
        Save("a", "1");
        Save("b", "1");
        await ApplyAsync(0);
        string[] before = await EntriesAsync();
        string? after = (await Client.Histories.ReadDeploymentsAsync(Prefix, 1, default)).After;
        string id = $"{(await WriteAsync("a", new(Prefix, after, new(), More: true))).Results[0].Version}";
        Assert.Equal("1 (incomplete)", (await ListAsync())[0][3]);
        if (repeats)
        {
            Save("a", "2");
            Save("b", "2");
            await ApplyAsync(0);
        }

        await RollBackAsync(0);

        Assert.Equal(TransactionStatus.Conflict, (await WriteAsync("b", new(Prefix, id, new(), id))).Status);
        Assert.Equal(before, await EntriesAsync());
        await RollBackAsync(1, "--to", id);

        Task<TransactionResult> WriteAsync(string name, DeploymentPartBody part) =>
            Client.TransactAsync(new DiststoreTransaction { Deployment = part }.Put(Prefix + name, "2"));
    }

    [Fact]
    public async Task A_rollback_that_has_broken_off_goes_on()
    {
        Array.ForEach(["a", "b"], name => Save(name, "good"));
        await ApplyAsync(0);
        string[] good = await EntriesAsync();
        Array.ForEach(["a", "b"], name => Save(name, "bad"));
        await ApplyAsync(0);
        DeploymentsResponse list = await Client.Histories.ReadDeploymentsAsync(Prefix, 1, default);
        var part = new DeploymentPartBody(Prefix, list.After, new(Undoes: list.Deployments[0].Id), More: true);
        await Client.TransactAsync(new DiststoreTransaction { Deployment = part }.Put(Prefix + "a", "good"));

        await RollBackAsync(0);

        Assert.Equal(good, await EntriesAsync());
    }

    [Fact]
    public async Task A_rollback_crosses_a_wider_deployment_and_ignores_one_of_a_sibling_and_a_busy_key()
    {
        Save("shop/x", "1");
        Save("shop/y", "1");
        string[] applyShop = ["apply", Folder["shop"], "--prefix", Prefix];
        string[] applyAll = ["apply", Folder.Path, "--prefix", "config/"];
        await RunAsync(0, applyShop);
        string first = (await ListAsync())[0][0];
        Save("shop/y", "2");
        await RunAsync(0, applyAll);
        Save("shop/x", "3");
        await RunAsync(0, applyShop);

        await RollBackAsync(0, "--to", first);
        Assert.Equal(["x text/plain 1", "y text/plain 1"], await EntriesAsync());

        await RunAsync(0, applyShop);
        Save("blog/z", "1");
        await RunAsync(0, applyAll);
        for (int i = 0; i <= 21; i++)
        {
            await Client.PutAsync(Prefix + "z", $"{i}");
        }

        await RunAsync(2, "rollback", "--prefix", "config/shop", "--yes");
        await RollBackAsync(0);
        Assert.Equal(["x text/plain 1", "y text/plain 1", "z text/plain 21"], await EntriesAsync());
    }

    [Fact]
    public async Task Several_transactions_are_one_deployment()
    {
        Enumerable.Range(0, 600).ToList().ForEach(i => Save($"{i}", "1"));
        await ApplyAsync(0, "--yes");

        Assert.Equal("600", Assert.Single(await ListAsync())[3]);
        await RollBackAsync(0);

        Assert.Empty(await EntriesAsync());
    }

    [Fact]
    public async Task A_token_needs_the_whole_prefix_and_sees_no_wider_deployment()
    {
        await UseTokensAsync(
            TestConfiguration.Line("root", "admin", "a"),
            $"{TestConfiguration.Line("shop", "write", "s")} {Prefix}"
        );
        Save(".admin", "a");
        Save(".shop", "s");
        Save("shop/a", "1");
        string[] asShop = ["--token-file", Folder[".shop"]];
        await RunAsync(
            0,
            "apply",
            Folder.Path,
            "--prefix",
            "config/",
            "-m",
            "secret",
            "--token-file",
            Folder[".admin"]
        );

        await RunAsync(5, ["rollback", "--prefix", "config/", "--to", "10m", "--yes", .. asShop]);
        await RunAsync(1, ["history", "--prefix", Prefix, "--deployments", .. asShop]);
        await ApplyAsync(0, asShop);

        string json = (
            await RunAsync(0, ["history", "--prefix", Prefix, "--deployments", "-o", "json", .. asShop])
        ).Output;
        Assert.Equal("shop", (string?)JsonNode.Parse(json)!["token"]);
    }

    [Fact]
    public async Task Deployments_are_no_keys_of_a_history_and_end_as_records_do()
    {
        Save("a", "1");
        await ApplyAsync(0);

        HistoryResponse all = await Client.Histories.ReadAsync("", isKey: false, default);
        Assert.Equal(Prefix + "a", Assert.Single(all.Keys).Key);

        Time.Advance(TimeSpan.FromDays(31));
        await Eventually.TrueAsync(
            async () => (await Client.Histories.ReadDeploymentsAsync("", 1, default)).Deployments is [],
            static () => "the deployment is still listed"
        );
    }

    private Task<CliRun> RollBackAsync(int code, params string[] options) =>
        RunAsync(code, ["rollback", "--prefix", Prefix, "--yes", .. options]);

    private async Task<string[][]> ListAsync() =>
        [
            .. (await RunAsync(0, "history", "--prefix", Prefix, "--deployments"))
                .Output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(static line => line.Split('\t')),
        ];
}
