using System.Net;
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
        CliRun run = await CliRun.UntilItSaysAsync("--ca-file", () => RunAsync(line));

        Assert.Equal(ExitCode.Unavailable, run.Code);
        Assert.DoesNotContain("inner exception", run.Error, StringComparison.Ordinal);
    }

    private static async Task<CliRun> RunAsync(string line)
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        string[] words = $"{line} --timeout 1".Replace("SERVER", $"{server.LocalEndpoint}").Split(' ');

        Task<CliRun> running = CliRun.OfAsync([], canAsk: false, words);
        Task<TcpClient> accepting = server.AcceptTcpClientAsync();
        while (await Task.WhenAny(accepting, running) != running)
        {
            using TcpClient client = await accepting;
            await client.GetStream().ReadAtLeastAsync(new byte[1 << 16], 1, throwOnEndOfStream: false);
            await client.GetStream().WriteAsync(HandshakeFailure);
            accepting = server.AcceptTcpClientAsync();
        }

        return await running;
    }
}
