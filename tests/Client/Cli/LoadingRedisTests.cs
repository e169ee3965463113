using System.Net.Sockets;
using Diststore.Cli.Invocation;

namespace Diststore.Client.Tests.Cli;

/// <summary>A server that is loading its data, and refuses even the commands that open a connection.</summary>
public sealed class LoadingRedisTests
{
    [Fact]
    public async Task The_import_waits_for_it_until_the_timeout()
    {
        const string Line = "import redis://SERVER --to redis://SERVER --url http://SERVER --timeout 0.5";

        CliRun run = await CliRun.UntilItSaysAsync("is loading its data; --timeout extends the wait", () =>
            CliRun.WithListenerAsync(Line, RefuseCommandsAsync)
        );

        Assert.Equal(ExitCode.Unavailable, run.Code);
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
