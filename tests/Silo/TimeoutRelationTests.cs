using System.Globalization;
using System.Reflection;
using System.Text.RegularExpressions;
using Diststore.Client;
using Diststore.Cluster.Context;
using Diststore.Cluster.Gateways;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Server.Calls;
using Diststore.Silo.Hosting;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;

namespace Diststore.Silo.Tests;

/// <summary>Checks the timeouts that depend on each other, to which docs/design/failover.md refers.</summary>
[Collection("environment")] // shared by the process
public sealed class TimeoutRelationTests
{
    /// <summary>Returns both ends of a range. <see cref="SettingsDocumentTests"/> keeps the ranges true.</summary>
    public static TheoryData<string> EndsOf(string name)
    {
        (_, string least, string greatest) = SettingBounds.Silo.Single(setting => setting.Name == name);
        return [$"{name}={least}", $"{name}={greatest}"];
    }

    [Fact]
    public void A_read_lease_ends_first_at_a_primary_whose_clock_is_a_fifth_slower() =>
        Assert.InRange(ReadLease.DurationAtReplica, 1.25 * ReadLease.Duration, TimeSpan.MaxValue);

    [Theory]
    [MemberData(nameof(EndsOf), "Redis:MaxCommandTime")]
    public void A_stuck_script_is_too_old_for_the_next_primary(string setting) =>
        AssertShorter(WaitTimes.ScriptRepeat, Read(setting).StuckTime);

    [Fact]
    public void A_position_stays_valid_while_its_request_is_repeated()
    {
        TimeSpan margin = new NodeSettings { Name = "a" }.ShortIdempotencyRetention - IdempotencyToken.MaxShortLifetime;
        AssertShorter(RecentPosition.MaxAge, margin);

        Type ofClient = typeof(DiststoreClient).Assembly.GetType(
            "Diststore.Client.RecentPosition",
            throwOnError: true
        )!;
        FieldInfo maxAge = ofClient.GetField("MaxAge", BindingFlags.NonPublic | BindingFlags.Static)!;
        AssertShorter((TimeSpan)maxAge.GetValue(null)!, margin);
    }

    [Theory]
    [MemberData(nameof(EndsOf), "Limits:FailoverTimeout")]
    public void A_pop_is_extended_before_its_elements_return(string setting)
    {
        var times = new WaitTimes(Read(setting).Limits.FailoverTimeout.Value, MaxCommandTime: default);
        AssertShorter(times.PopExtension + times.FailoverTimeout, times.VisibilityTimeout);
    }

    [Fact]
    public void An_idle_node_answers_a_poll_before_it_counts_as_silent() =>
        AssertShorter(MemberList.PollWait, GatewayTimeouts.Silence);

    [Theory]
    [MemberData(nameof(EndsOf), "Masters:ReplyTimeout")]
    public void A_write_times_out_before_the_calls_that_carry_it(string setting)
    {
        TimeSpan writeTimeout = Read(setting).ToNodeSettings().WriteTimeout;
        AssertShorter(writeTimeout, CallTimeouts.LimitTime);
        AssertShorter(writeTimeout, GatewayTimeouts.Call);
    }

    [Theory]
    [MemberData(nameof(EndsOf), "Masters:ReplyTimeout")]
    public void A_write_outlasts_the_wait_for_the_other_master(string setting)
    {
        NodeSettings node = Read(setting).ToNodeSettings();
        AssertShorter(node.ReplyTimeout, node.WriteTimeout);
    }

    [Theory]
    [MemberData(nameof(EndsOf), "Masters:ReplyTimeout")]
    public void A_stopping_silo_still_routes_a_late_reply(string setting)
    {
        SiloSettings settings = Read(setting);
        AssertShorter(settings.Masters.ReplyTimeout.Value, settings.GatewayDrainTime);
    }

    [Theory]
    [MemberData(nameof(EndsOf), "Masters:ReplyTimeout")]
    public void A_stopping_master_has_time_to_hand_over_and_finish_its_writes(string setting)
    {
        TimeSpan writeTimeout = Read(setting).ToNodeSettings().WriteTimeout;
        AssertShorter(RoleChanges.HandOverTimeout + writeTimeout, NodeHostFactory.ShutdownTimeout);
    }

    [Theory]
    [InlineData("packaging/debian/diststored.service", @"TimeoutStopSec=(\d+)\s")]
    [InlineData("docs/reference/operations.md", @"TimeoutStopSec=(\d+)\s")]
    [InlineData("docker/compose.yaml", @"stop_grace_period: (\d+)s")]
    public void A_node_stops_before_it_is_killed(string file, string pattern) =>
        AssertShorter(NodeSupervisor.OrderlyStopTimeout, SecondsIn(file, pattern));

    [Fact]
    public void A_node_stops_before_Kubernetes_kills_it()
    {
        const string Chart = "docker/helm/diststore/templates/statefulset.yaml";
        TimeSpan grace = SecondsIn(Chart, @"terminationGracePeriodSeconds: \{\{ add \.Values\.syncWaitSeconds (\d+)");
        TimeSpan preStop = SecondsIn(Chart, @"preStop takes up to (\d+) s");
        AssertShorter(NodeSupervisor.OrderlyStopTimeout, grace - preStop);
    }

    private static void AssertShorter(TimeSpan shorter, TimeSpan longer) =>
        Assert.True(shorter < longer, $"{shorter} must be shorter than {longer}.");

    private static SiloSettings Read(string setting) =>
        SiloSettings.Read(new ConfigurationBuilder().AddCommandLine([$"Diststore:{setting}"]).Build(), nodeCount: null)[
            0
        ];

    private static TimeSpan SecondsIn(string file, string pattern)
    {
        string text = File.ReadAllText(Path.Combine(Programs.Root(), file));
        Match match = Assert.Single(Regex.Matches(text, pattern));
        return TimeSpan.FromSeconds(int.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture));
    }
}
