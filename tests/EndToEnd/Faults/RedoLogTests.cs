using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>Kills nodes under writers, so that the last writes are only in the redo logs, and damages one of those.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class RedoLogTests : IAsyncLifetime
{
    private const int Writers = 8;
    private const int WritesPerRound = 300;
    private const string Quarantined = "quarantines its damaged store";

    private readonly int _redisPort = Ports.Free(1, [IPAddress.Any])[0];
    private readonly List<OwnKeysWriter> _writers = [];
    private readonly List<(string Key, string Value)> _appended = []; // acknowledged
    private ProcessCluster _cluster = null!;

    public async ValueTask InitializeAsync()
    {
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={_redisPort}"] }
        );
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
    }

    public async ValueTask DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task Nothing_acknowledged_is_lost_if_one_node_or_all_are_killed()
    {
        foreach (bool killsAll in (bool[])[false, true, false, true])
        {
            await KillUnderLoadAsync(killsAll);
            await StartAndCheckAsync();

            Assert.DoesNotContain(_cluster.Nodes, static node => node.HasLogged(Quarantined));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_damaged_log_of_the_primary_is_replaced_from_the_other_master(bool isCut)
    {
        SiloProcess damaged;
        int rounds = 0;

        // Right after a fold, the store needs no record of its log.
        do
        {
            Assert.True(rounds++ < 3, $"the damage is not found\n{_cluster.Tails()}");
            damaged = await KillUnderLoadAsync(killsAll: true);
            foreach (string log in Directory.GetFiles(_cluster.DataOf(damaged), "diststore.redo.?"))
            {
                byte[] bytes = await File.ReadAllBytesAsync(log);
                bytes[100] ^= 1;
                await File.WriteAllBytesAsync(log, isCut ? bytes[..100] : bytes);
            }

            await StartAndCheckAsync();
        } while (!damaged.HasLogged(Quarantined));

        await _cluster.FailOverToAsync(_cluster[(await WaitForMastersAsync()).Secondary!], Eventually.Timeout);
        await StartAndCheckAsync();
    }

    private Task<ClusterView> WaitForMastersAsync() => _cluster.WaitForTwoMastersAsync(_cluster[1], Eventually.Timeout);

    // Returns the primary, which is killed in any case.
    private async Task<SiloProcess> KillUnderLoadAsync(bool killsAll)
    {
        SiloProcess primary = _cluster[(await WaitForMastersAsync()).Primary!];
        var up = new UpNodes([.. _cluster.Nodes]);
        OwnKeysWriter[] writers = [.. Enumerable.Range(_writers.Count, Writers).Select(i => new OwnKeysWriter(i, up))];
        _writers.AddRange(writers);
        using var stop = new CancellationTokenSource();
        Task writing = Task.WhenAll(writers.Select(writer => writer.RunAsync(stop.Token)));

        // Each APPEND but the first is logged as a patch. The last one is under way at the kill.
        using Wire client = await Wire.ConnectAsync(_redisPort, primary.Address);
        (string key, string value) = ($"long-{_appended.Count}", "");
        for (int i = 0; i < 20 || writers.Sum(static writer => writer.Acknowledged) < WritesPerRound; i++)
        {
            string part = i == 0 ? new string('.', 2000) : $"{i},";
            value += part;
            Assert.Equal($":{value.Length}", await client.AskAsync($"APPEND {key} {part}"));
        }

        _appended.Add((key, value));
        await client.WriteAsync(Wire.Encode($"APPEND {key} ?"));
        Parallel.ForEach(killsAll ? _cluster.Nodes : [primary], static node => node.Kill());
        await stop.CancelAsync();
        await writing;
        return primary;
    }

    private async Task StartAndCheckAsync()
    {
        await _cluster.StartAgainAsync();
        HttpCalls http = _cluster[1].Http;
        await OwnKeysWriter.CheckAsync(
            http,
            _writers.SelectMany(static writer => writer.AcknowledgedWrites()),
            _cluster.Tails(),
            strongly: true
        );
        foreach ((string key, string value) in _appended)
        {
            Answer answer = await HttpCalls.UntilKnownAsync(() => http.ReadStrongAsync(key), _cluster.Tails);
            Assert.Equal(value, answer.Text.TrimEnd('?'));
        }
    }
}
