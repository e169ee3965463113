using System.Text;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Tests.Redis;

/// <summary>The health checks of clients, while the process has lost the primary.</summary>
public sealed class LostPrimaryTests
{
    private readonly FakeCluster _cluster = new();
    private readonly Session _session;

    public LostPrimaryTests() =>
        _session = new Session(_cluster.Backend, new FakeListener(_cluster.Backend), readsCopies: false);

    [Theory]
    [InlineData(2, "*2\r\n$4\r\npong\r\n$0\r\n\r\n")]
    [InlineData(3, "+PONG\r\n")]
    public async Task Only_a_subscriber_gets_the_usual_reply_to_PING(int protocol, string usual)
    {
        await AskAsync($"HELLO {protocol}");
        await AskAsync("SUBSCRIBE channel");
        _cluster.HasLostPrimary = true;
        Assert.Equal(usual, await AskAsync("PING"));

        await AskAsync("UNSUBSCRIBE");

        Assert.StartsWith("-LOADING ", await AskAsync("PING"), StringComparison.Ordinal);
        Assert.Contains("loading:1", await AskAsync("INFO"), StringComparison.Ordinal);
    }

    private async Task<string> AskAsync(string command)
    {
        _session.Add(new RespRequest([.. command.Split(' ').Select(Encoding.ASCII.GetBytes)], command.Length));
        while (_session.HasCommands)
        {
            await _session.ExecuteAsync();
        }

        return Encoding.ASCII.GetString(_session.Replies.Take());
    }
}
