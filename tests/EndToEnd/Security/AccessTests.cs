using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>Tokens at a real node and at real gateways.</summary>
public sealed class AccessTests : IDisposable
{
    private const string Reason = "the cluster has access tokens, but this process requires none";

    private readonly TempDirectory _directory = new();
    private readonly int[] _ports = Ports.Free(5, [IPAddress.Loopback]);
    private readonly ChildProcess _silo;

    public AccessTests()
    {
        File.WriteAllLines(TokensFile, AccessMatrix.FileLines);
        _silo = ChildProcess.Start(
            _directory.Path,
            "silo",
            [
                .. Programs.Silo,
                $"--Diststore:Http:Port={_ports[0]}",
                $"--Diststore:Silo:Port={_ports[1]}",
                $"--Diststore:Silo:GatewayPort={_ports[2]}",
                $"--Diststore:Multicast:Port={_ports[3]}",
                "--Diststore:Node:Name=guarded",
                $"--Diststore:Security:TokensFile={TokensFile}",
                "--Diststore:LocalCache:MaxStaleness=00:00:00.05", // a node's first local-only entry waits that long
            ]
        );
    }

    private string TokensFile => Path.Combine(_directory.Path, "tokens");

    public void Dispose()
    {
        _silo.Dispose();
        _directory.Dispose();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task An_access_token_allows_the_same_at_a_node_and_at_a_gateway()
    {
        using ChildProcess gateway = StartGateway("--Diststore:Security:RequireTokens=true");
        foreach (
            (string name, int port, ChildProcess process) in new[]
            {
                ("the node", _ports[0], _silo),
                ("the gateway", _ports[4], gateway),
            }
        )
        {
            using var http = new HttpCalls(IPAddress.Loopback, port);
            await Readiness.WaitAsync(name, http, process);
            await Eventually.TrueAsync(
                () => AccessMatrix.TryWriteAsync("127.0.0.1", port),
                Eventually.Timeout,
                () => process.Tail()
            );
            foreach (MatrixToken token in AccessMatrix.Tokens)
            {
                string? problem = await AccessMatrix.RunAsync(token, "127.0.0.1", port);
                Assert.True(problem is null, $"{name}: {problem}\n{_silo.Tail()}\n{gateway.Tail()}");
            }

            await WaitForLineAsync(process, " info: Diststore.Audit[1030] token=admin ");
        }
    }

    [Fact, Trait("Category", "long")]
    public async Task A_gateway_without_access_tokens_serves_no_data_if_the_nodes_have_some()
    {
        int redisPort = Ports.Free(1, [IPAddress.Loopback])[0];
        using ChildProcess gateway = StartGateway($"--Diststore:Redis:Port={redisPort}");
        using var http = new HttpCalls(IPAddress.Loopback, _ports[4]);

        // This also covers the moment at which the gateway connects.
        await Eventually.TrueAsync(
            async () =>
            {
                Answer answer = await http.SendAsync(HttpMethod.Get, "/list?node=guarded");
                Assert.Equal(503, answer.Status);
                return answer.Text.Contains(Reason, StringComparison.Ordinal);
            },
            () => gateway.Tail()
        );

        string[] requests =
        [
            "GET /health/ready",
            "GET /v1/kv/k",
            "GET /v1/kv",
            "PUT /v1/kv/k",
            "DELETE /v1/kv?prefix=k",
        ];
        foreach (string[] request in requests.Select(static request => request.Split(' ')))
        {
            Answer answer = await http.SendAsync(new HttpMethod(request[0]), request[1]);
            Assert.True(answer.Status == 503 && answer.Text.Contains(Reason, StringComparison.Ordinal), $"{answer}");
        }

        using Wire wire = await Wire.ConnectAsync(redisPort);
        Assert.Contains(Reason, await wire.AskAsync("GET k"), StringComparison.Ordinal);
        Assert.Contains(Reason, await wire.AskAsync("PING"), StringComparison.Ordinal);
        await WaitForLineAsync(gateway, Reason);
        await WaitForWarningOfCheckAsync(gateway, _ports[0], "--token-file", WriteAdminToken());
        using var node = new HttpCalls(IPAddress.Loopback, _ports[0], token: AccessMatrix.Tokens[^1].Text);
        Assert.Matches("(?s)\"ready\":false.*serves no client", (await node.FetchAsync("/v1/cluster")).Text);
    }

    private Task WaitForWarningOfCheckAsync(ChildProcess gateway, int port, params string[] arguments) =>
        Eventually.TrueAsync(
            async () =>
            {
                (int code, string said) = await ChildProcess.RunAsync(
                    _directory.Path,
                    [.. Programs.Cli, "check", "--masters", "1", "--url", $"http://127.0.0.1:{port}", .. arguments]
                );
                return code == 1 && said.Contains(Reason, StringComparison.Ordinal) ? null : $"{code} {said}";
            },
            Eventually.Timeout,
            () => gateway.Tail()
        );

    private string WriteAdminToken()
    {
        string file = Path.Combine(_directory.Path, "admin-token");
        File.WriteAllText(file, AccessMatrix.Tokens[^1].Text);
        return file;
    }

    private ChildProcess StartGateway(params string[] arguments) =>
        ChildProcess.Start(
            _directory.Path,
            "gateway",
            [
                .. Programs.Gateway,
                $"--Diststore:Http:Port={_ports[4]}",
                $"--Diststore:Cluster:Join=127.0.0.1:{_ports[2]}",
                .. arguments,
            ]
        );

    // Log lines reach the file with a delay.
    private static Task WaitForLineAsync(ChildProcess process, string words) =>
        Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    process.Output.Contains(words, StringComparison.Ordinal) ? null : $"it did not log \"{words}\""
                ),
            Eventually.Timeout,
            () => process.Tail()
        );
}
