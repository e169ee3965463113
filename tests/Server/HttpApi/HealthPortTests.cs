using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model.Health;
using Diststore.Server.Connections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>The port that answers only health checks.</summary>
public sealed class HealthPortTests
{
    private readonly TestTime _time = new();

    [Fact]
    public async Task A_check_gets_the_status_of_the_API_but_neither_a_reason_nor_a_name()
    {
        await using TestServer server = await TestServer.StartAsync(hasHealthPort: true);
        server.Store.Availability = Availability.Unreachable("all are gone");
        Assert.Equal(200, (await AskAsync(server, "GET /health/ready")).Status);

        server.Store.NotReadyReason = "no node yet";
        Answer notReady = await AskAsync(server, "GET /health/ready");
        Assert.Equal(503, notReady.Status);
        Assert.Empty(notReady.Body);
        Assert.Null(notReady.Header("Diststore-Node"));
        Assert.Equal(200, (await AskAsync(server, "HEAD /health/live")).Status);
    }

    [Fact]
    public async Task A_node_whose_host_is_down_is_alive_and_not_ready()
    {
        await using TestServer server = await TestServer.StartAsync(outage: "starting", hasHealthPort: true);
        Assert.Equal(200, (await AskAsync(server, "GET /health/live")).Status);
        Assert.Equal(503, (await AskAsync(server, "GET /health/ready")).Status);
    }

    [Fact]
    public async Task Nothing_else_is_served_although_the_API_needs_no_token()
    {
        await using TestServer server = await TestServer.StartAsync(
            http: new() { AllowedHosts = ["localhost"] },
            hasHealthPort: true
        );
        foreach (string request in (string[])["GET /v1/cluster", "GET /metrics", "GET /ui/", "POST /health/live"])
        {
            Assert.Equal(404, (await AskAsync(server, request)).Status);
        }

        Assert.Equal(421, (await AskAsync(server, "GET /health/live", host: "evil.example")).Status);
    }

    [Fact]
    public async Task A_check_does_not_wait_for_the_workers_of_the_clients()
    {
        await using TestServer server = await TestServer.StartAsync(hasHealthPort: true);
        ClientScheduler clients = server.Services.GetRequiredService<ClientScheduler>();
        using var hasAnswered = new CancellationTokenSource();
        Task[] crowd = [.. Enumerable.Range(0, Environment.ProcessorCount).Select(_ => OccupyAsync())];
        try
        {
            Assert.Equal(200, (await AskAsync(server, "GET /health/ready")).Status);
        }
        finally
        {
            await hasAnswered.CancelAsync();
            await Task.WhenAll(crowd);
        }

        async Task OccupyAsync()
        {
            await clients.Yield();
            hasAnswered.Token.WaitHandle.WaitOne();
        }
    }

    [Fact]
    public async Task Silent_connections_keep_out_neither_checks_nor_clients_and_are_closed()
    {
        await using TestServer server = await TestServer.StartAsync(time: _time, hasHealthPort: true);
        List<TcpClient> silent = [];
        while (silent.Count < HealthPort.MaxConnections)
        {
            silent.Add(await ConnectAsync(server));
            await Eventually.TrueAsync(() => _time.CountTimers(HealthPort.Lifetime) == silent.Count);
            _time.Advance(TimeSpan.FromMilliseconds(1));
        }

        Assert.Equal(0, server.Services.GetRequiredService<ConnectionLimit>().Count);
        Assert.Equal(200, (await AskAsync(server, "GET /health/ready")).Status);
        await WaitUntilClosedAsync(silent[0]);
        Assert.Equal(200, (await server.SendAsync("GET", "/v1/cluster")).Status);

        _time.FireAll(HealthPort.Lifetime);
        await Task.WhenAll(silent.Skip(1).Select(WaitUntilClosedAsync));
    }

    private static async Task<TcpClient> ConnectAsync(TestServer server)
    {
        var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, server.PortForHealth);
        return client;
    }

    private static async Task<Answer> AskAsync(TestServer server, string request, string host = "localhost")
    {
        using TcpClient client = await ConnectAsync(server);
        string text = $"{request} HTTP/1.1\r\nHost: {host}\r\nContent-Length: 0\r\n\r\n";
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(text));
        return await Answer.ReadAsync(client.GetStream());
    }

    private static async Task WaitUntilClosedAsync(TcpClient client)
    {
        using (client)
        {
            // The server may end the connection with a reset.
            await Record
                .ExceptionAsync(() => client.Client.ReceiveAsync(new byte[1]))
                .AsTask()
                .WaitAsync(Eventually.Timeout);
        }
    }
}
