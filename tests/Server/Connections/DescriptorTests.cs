using System.Net;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;

namespace Diststore.Server.Tests.Connections;

/// <summary>The file descriptors that clients can take.</summary>
public sealed class DescriptorTests
{
    [Theory]
    [InlineData(65536, 10_000, 0)]
    [InlineData(4096, 2816, 1)]
    [InlineData(1024, 64, 1)]
    public void A_low_limit_lowers_the_setting_and_is_reported_when_reached(int limit, int connections, int warnings)
    {
        var time = new TestTime();
        var descriptors = new FileDescriptors(limit, reserved: 1280, wanted: 10_000, time);
        Assert.Equal(connections, descriptors.MaxConnections);
        Assert.Empty(descriptors.Warnings);
        descriptors.OnReached();
        Assert.Equal(warnings, descriptors.Warnings.Count);
        time.Advance(TimeSpan.FromMinutes(1));
        Assert.Empty(descriptors.Warnings);
    }

    [Fact]
    public async Task A_burst_of_connections_waits_until_the_earlier_ones_are_counted()
    {
        var sockets = new SocketTransportFactory(
            Options.Create(new SocketTransportOptions()),
            NullLoggerFactory.Instance
        );
        var limit = new AcceptLimit(sockets);
        await using IConnectionListener listener = await limit.BindAsync(new IPEndPoint(IPAddress.Loopback, 0));
        int port = ((IPEndPoint)listener.EndPoint).Port;
        for (int i = 0; i < AcceptLimit.MaxUncounted; i++)
        {
            using Wire client = await Wire.ConnectAsync(port);
            await using ConnectionContext? uncounted = await listener.AcceptAsync();
        }

        using Wire last = await Wire.ConnectAsync(port);
        Task<ConnectionContext?> accepting = listener.AcceptAsync().AsTask();
        Assert.False(accepting.IsCompleted);
        limit.OnCounted();
        await using ConnectionContext? accepted = await accepting.WaitAsync(Eventually.Timeout);
        Assert.NotNull(accepted);
    }
}
