using System.Text;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Configuration;
using static Diststore.Silo.Tests.Configuration.Tokens;

namespace Diststore.Silo.Tests.Configuration;

/// <summary>The functions that change the configuration.</summary>
public sealed class RulesTests
{
    private const string Allowed = "allowed";

    private static readonly ClusterConfiguration Founded = ClusterConfiguration.Empty.Apply(FileWith("admin", "old"));

    [Fact]
    public void A_file_removes_only_tokens_of_earlier_files_and_never_that_of_the_caller()
    {
        ClusterConfiguration before = Founded.Apply(Create("by-hand"));
        ConfigurationChange file = FileWith("new") with { Kept = [Named("admin").Id], Revoked = [Named("admin").Id] };
        ClusterConfiguration after = before.Apply(file);

        Assert.Equal(["admin", "by-hand", "new"], after.Names());
        Assert.Equal([Named("old").Id], after.Revoked);
        Assert.StartsWith("kept the token admin", ConfigurationRules.Describe(file, before, after)[^1]);
        Assert.Same(after, after.Apply(file));
    }

    [Fact]
    public void An_old_file_revives_no_token()
    {
        ConfigurationChange export = ConfigurationText.Parse(ConfigurationText.Format(Founded));
        Assert.Equal(["admin"], Founded.Apply(Revoke("old")).Apply(export).Names());
        Assert.Equal(["admin"], Founded.Apply(FileWith("admin")).Apply(export).Names());
    }

    [Fact]
    public void An_export_brings_tokens_settings_and_revocations_to_a_new_cluster()
    {
        AccessToken shop = Named("shop").With([new(TokenRole.Write, "a b/ä%")]);
        ClusterConfiguration lost = Founded
            .Apply(Revoke("old"))
            .Apply(Parse("data:maxbytes = 2048 MiB;Redis:EvictableDatabases=3, 1") with { Tokens = [shop] });
        string export = ConfigurationText.Format(lost);

        Assert.Contains("Data:MaxBytes=2 GiB\nRedis:EvictableDatabases=1,3\n", export);
        Assert.Equal(export, ConfigurationText.Format(Founded.Apply(ConfigurationText.Parse(export))));
    }

    [Fact]
    public void A_file_changes_the_role_of_its_own_token_only()
    {
        ConfigurationChange file = FileWith("admin", "old", "by-hand");
        AccessToken[] demoted = [.. file.Tokens.Select(static token => token with { Role = TokenRole.Metrics })];
        ClusterConfiguration after = Founded
            .Apply(Create("by-hand"))
            .Apply(new() { Tokens = demoted, Kept = [Named("admin").Id] });
        Assert.Equal([TokenRole.Admin, TokenRole.Metrics, TokenRole.Admin], after.Tokens.Select(token => token.Role));
    }

    [Fact]
    public void A_revoked_token_cannot_be_created_again() =>
        AssertRefused("was revoked", () => Founded.Apply(Revoke("old")).Apply(Create("old")));

    [Fact]
    public void A_change_after_a_restore_is_newer_than_the_changes_that_were_lost()
    {
        long yesterday = DateTimeOffset.UtcNow.AddDays(-1).ToUnixTimeMilliseconds();
        ClusterConfiguration restored = Founded with { Version = new(Generation: 1, yesterday) };
        Assert.True(restored.Apply(Revoke("old")).Version.IsNewerThan(new(Generation: 1, yesterday + 1000)));
    }

    [Fact]
    public void The_word_default_undoes_a_setting() =>
        Assert.Empty(Founded.Apply(Parse("Data:MaxBytes=1")).Apply(Parse("Data:MaxBytes=default")).Settings);

    [Fact]
    public void The_last_admin_token_stays() =>
        AssertRefused("No admin token would remain", () => Founded.Apply(Revoke("old")).Apply(Revoke("admin")));

    [Theory]
    [InlineData("Masters:MinInSync=3", "Masters:MinInSync is invalid")]
    [InlineData("Masters:ConfirmedTime=2030-01-31T12:00:00", "takes a time such as")]
    [InlineData("Masters:RestartGrace=5", "hh:mm:ss")]
    [InlineData("Masters:RestartGrace=05:00", "hh:mm:ss")]
    [InlineData("Masters:TombstoneRetention=24:00:00", "from 24 hours on as d.hh:mm:ss")]
    [InlineData("Masters:TombstoneRetention=168:00:00", "from 24 hours on as d.hh:mm:ss")]
    [InlineData("Masters:TombstoneRetention=1:00:00:00", "hh:mm:ss")]
    [InlineData("Masters:Eligible=false", "keeps only the settings")]
    [InlineData("Redis:Scripts=", "true or false")]
    [InlineData("Data:MaxBytes=", "takes a size")]
    [InlineData("Redis:EvictableDatabases=1", "needs a quota")]
    [InlineData("Data:MaxBytes=1;Redis:EvictableDatabases=0", "from 1 to 15")]
    public void An_invalid_setting_is_refused(string file, string reason) =>
        AssertRefused(reason, () => Founded.Apply(Parse(file)));

    [Theory]
    [InlineData("0:0:5", 5)]
    [InlineData("00:00:01.5", 1.5)]
    [InlineData("23:59:59", 86_399)]
    [InlineData("1.00:00:00", 86_400)]
    [InlineData("100.00:00:00.25", 8_640_000.25)]
    public void A_time_in_a_documented_form_is_accepted(string text, double seconds)
    {
        ClusterConfiguration changed = Founded.Apply(Parse($"Masters:TombstoneRetention={text}"));
        Assert.Equal(seconds, ClusterSettings.Of(changed).TombstoneRetention.TotalSeconds);
    }

    [Fact]
    public void A_full_configuration_refuses_tokens_but_never_a_revocation()
    {
        ClusterConfiguration full = Founded with
        {
            Revoked = [.. Enumerable.Range(0, ClusterConfiguration.MaxRevoked).Select(static i => $"{i:x8}")],
        };
        string[] names = [.. Enumerable.Range(0, 400).Select(static i => $"program-{i}")];
        AssertRefused("would exceed", () => full.Apply(Create(names)));

        ClusterConfiguration after = full.Apply(Create(names[..300])).Apply(Revoke("old"));
        Assert.Equal([.. full.Revoked[1..], Named("old").Id], after.Revoked);
        Assert.Same(after, after.Apply(new ConfigurationChange { Revoked = full.Revoked }));
    }

    [Theory]
    [InlineData("", "Masters:MinInSync=2", 1, "two masters in sync")]
    [InlineData("", "Masters:MinInSync=2", 2, null)]
    [InlineData("Masters:MinInSync=2", "Redis:Scripts=false", 0, null)]
    [InlineData("Masters:MinInSync=2", "Masters:MinInSync=1", 0, null)]
    [InlineData("", "Data:MaxBytes=20", 2, "stops writes")]
    [InlineData("", "Data:MaxBytes=950MiB", 2, "stops writes")]
    [InlineData("Data:MaxBytes=2GiB", "Data:MaxBytes=900MiB", 2, "stops writes")]
    [InlineData("", "Data:MaxBytes=951MiB", 2, null)]
    [InlineData("Data:MaxBytes=20", "Data:MaxBytes=900MiB", 2, null)]
    [InlineData("Data:MaxBytes=20", "Data:MaxBytes=default", 2, null)]
    [InlineData("Data:MaxBytes=20", "Redis:Scripts=false", 2, null)]
    [InlineData("Data:MaxBytes=1000MiB", "Redis:EvictableDatabases=1", 2, "would evict")]
    [InlineData("Data:MaxBytes=1100MiB", "Redis:EvictableDatabases=1", 2, null)]
    [InlineData("Data:MaxBytes=2000MiB;Redis:EvictableDatabases=1", "Data:MaxBytes=1000MiB", 2, "would evict")]
    [InlineData("Data:MaxBytes=500MiB;Redis:EvictableDatabases=1", "Data:MaxBytes=1000MiB", 2, null)]
    public void A_change_must_suit_a_cluster_with_950_MiB(string before, string change, int masters, string? reason) =>
        Assert.Contains(reason ?? Allowed, Check(Founded.Apply(Parse(before)), Parse(change), masters, 950L << 20));

    [Fact]
    public void A_size_without_its_unit_needs_a_confirmation_even_in_an_empty_cluster()
    {
        ConfigurationChange change = Parse("Data:MaxBytes=20");
        Assert.Contains("add --yes", Check(Founded, change));
        Assert.Equal(Allowed, Check(Founded, change with { AllowsEvictionOrWriteStop = true }));
        Assert.Equal(Allowed, Check(Founded, Parse("Data:MaxBytes=20MiB")));
    }

    [Fact]
    public void A_file_needs_a_confirmation_to_revoke_the_tokens_of_an_export_by_omission()
    {
        ConfigurationChange export = ConfigurationText.Parse(ConfigurationText.Format(Founded.Apply(Create("shop"))));
        ClusterConfiguration restored = Founded.Apply(export);
        ConfigurationChange file = FileWith("other") with { Kept = [Named("admin").Id] };

        Assert.Contains("for good: old (admin), shop (admin).", Check(restored, file));
        Assert.Contains("add --yes", Check(restored, file with { AllowsEvictionOrWriteStop = true }));
        Assert.Equal(Allowed, Check(restored, file with { AllowsRevocation = true }));
    }

    [Fact]
    public void A_change_that_omits_no_token_of_a_file_needs_no_confirmation()
    {
        ClusterConfiguration former = Founded.Apply(Create("by-hand"));
        Assert.Equal(Allowed, Check(former, FileWith("admin", "old", "new")));
        Assert.Equal(Allowed, Check(former, FileWith("admin") with { Revoked = [Named("old").Id] }));
        Assert.Equal(Allowed, Check(former, FileWith("old") with { Kept = [Named("admin").Id] }));
        Assert.Equal(Allowed, Check(former, Revoke("old")));
    }

    [Fact]
    public void No_client_can_give_an_open_cluster_a_token() =>
        Assert.Contains("token recover", Check(ClusterConfiguration.Empty, FileWith("admin")));

    [Fact]
    public void A_copy_is_ordered_by_generation_and_then_by_number()
    {
        var copy = new ConfigurationCopy(requiresTokens: true);
        copy.Adopt(Founded.Apply(Revoke("old")) with { Version = new(Generation: 2, Number: 5) });
        copy.Adopt(Founded with { Version = new(Generation: 2, Number: 4) });
        copy.Adopt(Founded with { Version = new(Generation: 1, Number: 9) });
        Assert.False(copy.Accepts("old"));

        copy.Adopt(Founded with { Version = new(Generation: 3, Number: 1) });
        Assert.True(copy.Accepts("old"));
    }

    [Fact]
    public void The_stored_form_stays_readable()
    {
        string json = $$$"""
            {"version":{"generation":7,"number":2},
            "tokens":[{"name":"a","role":2,"hash":"{{{Named("a").Hash}}}","prefix":"p/","fromFile":true}],
            "revoked":["0123abcd"],"settings":{"Masters:MinInSync":"2","Of:ANewerRelease":"1"}}
            """;
        ClusterConfiguration read = ConfigurationRules.FromJson(Encoding.UTF8.GetBytes(json));

        Assert.Equal(new ConfigurationVersion(7, 2), read.Version);
        Assert.Equal([Named("a").With([new(TokenRole.Write, "p/")]) with { IsFromFile = true }], read.Tokens);
        Assert.Equal(["0123abcd"], read.Revoked);
        Assert.Equal(2, ClusterSettings.Of(read).MinInSync);
    }

    private static ConfigurationChange Parse(string lines) => ConfigurationText.Parse(lines.Replace(';', '\n'));

    // Returns the reason for a refusal, or Allowed.
    private static string Check(
        ClusterConfiguration former,
        ConfigurationChange change,
        int masters = 2,
        long bytes = 0
    )
    {
        ClusterConfiguration next = former.Apply(change);
        Exception? refusal = Record.Exception(() => ConfigurationChanger.Check(change, former, next, masters, bytes));
        return refusal?.Message ?? Allowed;
    }

    private static void AssertRefused(string reason, Action change) =>
        Assert.Contains(reason, Assert.Throws<ConfigurationException>(change).Message);
}
