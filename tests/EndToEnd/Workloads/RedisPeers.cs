using System.Net;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// Two instances of the program <c>RedisApp</c> with SignalR and FusionCache, at two servers. Disposing kills them.
/// </summary>
internal sealed class RedisPeers(params IPEndPoint[] servers) : IDisposable
{
    private readonly TempDirectory _directory = new();
    private readonly HttpClient _http = new() { Timeout = Eventually.Timeout };
    private readonly List<ChildProcess> _processes = [];
    private (string Url, string Client)[] _peers = [];
    private (string Command, string Reply)? _subscribers;
    private int _round;

    /// <summary>Repeats a command, each time on a new connection, until the reply is no error.</summary>
    public static Task<string> AskAsync(IPEndPoint server, string command) =>
        Eventually.GetAsync<string>(
            async () =>
            {
                using Wire wire = await Wire.ConnectAsync(server.Port, server.Address);
                string reply = await wire.AskAsync(command);
                return reply[0] == '-' ? (null, $"{command} at {server}: {reply}") : (reply, null);
            },
            Eventually.Timeout
        );

    /// <summary>Starts the instances, and notes their subscriptions.</summary>
    public async Task StartAsync()
    {
        _processes.AddRange(
            servers.Select((server, i) => ChildProcess.Start(_directory.Path, $"peer-{i}", Command("peer", server)))
        );
        await Eventually.TrueAsync(
            () => _processes.All(static one => one.Output.EndsWith('\n')),
            () => _processes[0].Tail() + _processes[1].Tail()
        );
        _peers =
        [
            .. _processes
                .Select(static one => one.Output.Trim().Split(' '))
                .Select(static fields => (fields[0], fields[1])),
        ];
        string[] replies = await Task.WhenAll(servers.Select(static server => AskAsync(server, "PUBSUB CHANNELS")));

        // Each connection of StackExchange.Redis subscribes to a channel that begins with an underscore, and some are
        // opened later.
        IEnumerable<string> channels = replies
            .SelectMany(static reply => reply[1..^1].Split(' '))
            .Where(static channel => channel[0] != '_');
        string command = $"PUBSUB NUMSUB {string.Join(' ', channels)}";
        _subscribers = (command, await AskAsync(servers[0], command));
    }

    /// <summary>
    /// Uses the instances, and returns the results. A further instance at each of some servers uses data protection.
    /// </summary>
    public async Task<string> UseAsync(IPEndPoint[] protectors)
    {
        // As with Redis, a message is lost if the library has not yet subscribed again.
        foreach (IPEndPoint server in servers)
        {
            await Eventually.TrueAsync(async () =>
                await AskAsync(server, _subscribers!.Value.Command) == _subscribers.Value.Reply
            );
        }

        int round = ++_round;
        Task<string> Ann(string path) => PostAsync(_peers[0].Url + path);
        Task<string> Bob(string path) => PostAsync(_peers[1].Url + path);
        async Task<string> ChangeAsync(string path, string before)
        {
            await Ann(path);
            return await Eventually.GetAsync<string>(
                async () => await Bob($"get/{round}") is var now && now != before ? (now, null) : (null, path),
                Eventually.Timeout
            );
        }

        string bob = _peers[1].Client;
        await Ann("group/everyone/hello");
        string results = $"group: {await Ann("received")} {await Bob("received")}\n";
        await Ann($"join/{bob}/{round}");
        await Ann($"group/{round}/joined");
        string joined = await Bob("received");
        await Ann($"leave/{bob}/{round}");
        await Ann($"group/{round}/left");
        await Ann($"client/{bob}/direct");
        results += $"client: {joined} {await Bob("received")}\nresult: {await Bob($"ask/{_peers[0].Client}/ping")}\n";

        // Bob keeps each value in memory, so only the backplane can tell him of the next one.
        results +=
            $"cache: {await ChangeAsync($"set/{round}/first", "nothing")} {await ChangeAsync($"set/{round}/second", "first")} "
            + $"{await ChangeAsync($"remove/{round}", "second")}\n";
        results +=
            $"factories: {(await Task.WhenAll(Ann($"create/slow{round}"), Bob($"create/slow{round}"))).Distinct().Count()}\n";

        (int ExitCode, string Output)[] runs = await Task.WhenAll(
            protectors.Select(
                (server, i) =>
                    ChildProcess.RunAsync(
                        _directory.Path,
                        [.. Command("protect", server), $"{round}.{i}", $"{round * protectors.Length}"]
                    )
            )
        );
        Assert.All(runs, static run => Assert.True(run.ExitCode == 0, run.Output));
        return results + string.Join('\n', runs.Select(static run => run.Output));
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _http.Dispose();
        _processes.ForEach(static process => process.Dispose());
        _directory.Dispose();
    }

    private static string[] Command(string scenario, IPEndPoint server) =>
        [.. RedisSite.Command(11), scenario, $"{server.Address}", $"{server.Port}"];

    private async Task<string> PostAsync(string url)
    {
        using HttpResponseMessage response = await _http.PostAsync(url, null);
        string body = await response.Content.ReadAsStringAsync();
        Assert.True(response.IsSuccessStatusCode, $"{url}: {body}");
        return body;
    }
}
