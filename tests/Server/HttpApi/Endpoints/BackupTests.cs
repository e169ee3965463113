using System.Net;
using System.Net.Sockets;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

public sealed class BackupTests
{
    [Fact]
    public async Task A_backup_is_streamed_part_by_part()
    {
        await using var server = await TestServer.StartAsync();
        server.Store.BackupParts = new Queue<byte[]>(["one "u8.ToArray(), "two"u8.ToArray()]);
        using HttpResponseMessage answer = await server.Client.PostAsync(
            new Uri("/v1/cluster/backup", UriKind.Relative),
            null
        );
        Assert.Equal("one two", await answer.Content.ReadAsStringAsync());
        await server.Store.BackupEnded.Task.WaitAsync(TimeSpan.FromSeconds(60));
    }

    [Fact]
    public async Task A_backup_ends_with_its_request()
    {
        await using var server = await TestServer.StartAsync();
        server.Store.BackupParts = new Queue<byte[]>(Enumerable.Repeat(new byte[1 << 20], 100_000));
        using (var client = new TcpClient())
        {
            await client.ConnectAsync(IPAddress.Loopback, server.Port);
            await client.GetStream().WriteAsync("POST /v1/cluster/backup HTTP/1.1\r\nHost: x\r\n\r\n"u8.ToArray());
            Assert.Equal(1, await client.GetStream().ReadAsync(new byte[1]));
            Assert.False(server.Store.BackupEnded.Task.IsCompleted);
        }

        await server.Store.BackupEnded.Task.WaitAsync(TimeSpan.FromSeconds(60));
        Assert.NotEmpty(server.Store.BackupParts);
    }

    [Theory]
    [InlineData(119, true)]
    [InlineData(120, false)]
    public async Task A_client_that_keeps_reading_has_two_minutes_for_a_part(int seconds, bool isInTime)
    {
        const int Steps = 4;
        byte[] step = new byte[2 << 20]; // more than the buffers between the server and the client hold
        var time = new TestTime();
        await using var server = await TestServer.StartAsync(time: time);
        server.Store.BackupParts = new Queue<byte[]>([new byte[(Steps + 1) * step.Length], "end"u8.ToArray()]);
        using var client = new TcpClient { ReceiveBufferSize = 1 << 16 };
        await client.ConnectAsync(IPAddress.Loopback, server.Port);
        NetworkStream stream = client.GetStream();
        await stream.WriteAsync("POST /v1/cluster/backup HTTP/1.0\r\nHost: x\r\nContent-Length: 0\r\n\r\n"u8.ToArray());

        for (int i = 0; i < Steps; i++)
        {
            await stream.ReadExactlyAsync(step);
            time.AdvanceAndFire(TimeSpan.FromSeconds(seconds) / Steps);
        }

        using var rest = new StreamReader(stream);
        if (isInTime)
        {
            Assert.EndsWith("end", await rest.ReadToEndAsync(), StringComparison.Ordinal);
        }
        else
        {
            await server.Store.BackupEnded.Task.WaitAsync(Eventually.Timeout);
            await Assert.ThrowsAsync<IOException>(rest.ReadToEndAsync);
        }
    }

    [Fact]
    public async Task A_backup_that_fails_before_its_first_part_is_refused()
    {
        await using var server = await TestServer.StartAsync();
        server.Store.BackupParts = new Queue<byte[]>([null!]);

        Assert.Equal(503, (await server.SendAsync("POST", "/v1/cluster/backup")).Status);
        await server.Store.BackupEnded.Task.WaitAsync(TimeSpan.FromSeconds(60));
    }

    [Fact]
    public async Task A_report_that_no_node_records_is_refused()
    {
        await using var server = await TestServer.StartAsync();
        Assert.Equal(204, (await server.SendAsync("POST", "/v1/cluster/backup/stored")).Status);
        server.Store.IsSilent = true;
        Assert.Equal(503, (await server.SendAsync("POST", "/v1/cluster/backup/stored")).Status);
    }

    [Fact]
    public async Task A_backup_requires_POST()
    {
        await using var server = await TestServer.StartAsync();
        Assert.Equal(405, (await server.SendAsync("GET", "/v1/cluster/backup")).Status);
    }
}
