using System.Net.Sockets;
using Diststore.Cli.Invocation;

namespace Diststore.Client.Tests.Cli;

/// <summary>A server that ends the handshake with an alert, as one does that misses a client certificate.</summary>
public sealed class TlsAlertTests
{
    private static readonly byte[] HandshakeFailure = [21, 3, 3, 0, 2, 2, 40];

    [Theory]
    [InlineData("get k --url https://SERVER")]
    [InlineData("import rediss://SERVER --to rediss://SERVER --url https://SERVER")]
    public async Task The_error_is_about_TLS(string line)
    {
        CliRun run = await CliRun.UntilItSaysAsync("--ca-file", () =>
            CliRun.WithListenerAsync($"{line} --timeout 1", SendAlertAsync)
        );

        Assert.Equal(ExitCode.Unavailable, run.Code);
        Assert.Contains("--ca-file", run.Error, StringComparison.Ordinal);
        Assert.DoesNotContain("inner exception", run.Error, StringComparison.Ordinal);
    }

    private static async Task SendAlertAsync(TcpClient client)
    {
        await using NetworkStream stream = client.GetStream(); // owns the socket
        await stream.ReadAtLeastAsync(new byte[1 << 16], 1, throwOnEndOfStream: false);
        await stream.WriteAsync(HandshakeFailure);
    }
}
