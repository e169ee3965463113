using System.Net;
using System.Net.Sockets;
using Diststore.Cli.Invocation;

namespace Diststore.Client.Tests.Cli;

/// <summary>A server that is loading its data, and refuses even the commands that open a connection.</summary>
public sealed class LoadingRedisTests
{
    [Fact]
    public async Task The_import_waits_for_it_until_the_timeout()
    {
        CliRun run = await CliRun.UntilItSaysAsync("is loading its data; --timeout extends the wait", ImportAsync);

        Assert.Equal(ExitCode.Unavailable, run.Code);
    }

    private static async Task<CliRun> ImportAsync()
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        string line = "import redis://SERVER --to redis://SERVER --url http://SERVER --timeout 0.5";
        string[] words = line.Replace("SERVER", $"{server.LocalEndpoint}").Split(' ');

        Task<CliRun> running = CliRun.OfAsync([], canAsk: false, words);
        Task<TcpClient> accepting = server.AcceptTcpClientAsync();
        while (await Task.WhenAny(accepting, running) != running)
        {
            _ = RefuseCommandsAsync(await accepting); // ends when the import closes or breaks the connection
            accepting = server.AcceptTcpClientAsync();
        }

        return await running;
    }

    private static async Task RefuseCommandsAsync(TcpClient client)
    {
        await using NetworkStream stream = client.GetStream(); // owns the socket
        using var reader = new StreamReader(stream);
        while (await reader.ReadLineAsync() is { } line)
        {
            if (line.StartsWith('*'))
            {
                await stream.WriteAsync("-LOADING Redis is loading the dataset in memory\r\n"u8.ToArray());
            }
        }
    }
}
