using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Diststore.Client.Tests;

/// <summary>Connections that a server closes, with the default handler.</summary>
public sealed class ConnectionTests
{
    private const string Answer = "HTTP/1.1 204 No Content\r\nDiststore-Node: n1\r\nETag: \"1-1\"\r\n\r\n";

    [Theory]
    [InlineData("delete_local")]
    [InlineData("put_local")]
    [InlineData("unkeyed_delete")]
    [InlineData("unkeyed_add")]
    [InlineData("step_down")]
    public async Task Writes_without_a_key_are_not_resent_when_a_pooled_connection_breaks(string call)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var requests = new List<string>();
        using var end = new CancellationTokenSource();
        Task serving = ServeAsync(listener, requests, end.Token);
        using var client = new DiststoreClient($"http://127.0.0.1:{((IPEndPoint)listener.LocalEndpoint).Port}");

        await client.DeleteAsync("first");
        var unkeyed = new WriteOptions { IsRetryable = false };
        await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() =>
            call switch
            {
                "delete_local" => client.Node().DeleteAsync("k"),
                "put_local" => client.Node().PutAsync("k", ""),
                "unkeyed_delete" => client.DeleteAsync("k", unkeyed),
                "unkeyed_add" => client.IncrementAsync("k", 1, new IncrementOptions { IsRetryable = false }),
                _ => client.Cluster.StepDownAsync(),
            }
        );

        await end.CancelAsync();
        await serving;
        Assert.Equal(2, requests.Count);
    }

    [Fact]
    public async Task A_proxy_that_the_options_name_is_used()
    {
        using var proxy = new TcpListener(IPAddress.Loopback, 0);
        proxy.Start();
        var requests = new List<string>();
        using var end = new CancellationTokenSource();
        Task serving = ServeAsync(proxy, requests, end.Token);
        var options = new DiststoreClientOptions
        {
            ConfigureHandler = handler => handler.Proxy = new WebProxy($"http://{proxy.LocalEndpoint}"),
        };
        using var client = new DiststoreClient(options.AddAddresses("http://node.example:8181"));
        await client.DeleteAsync("k");
        await end.CancelAsync();
        await serving;
        Assert.StartsWith("DELETE http://node.example:8181/v1/kv/k", Assert.Single(requests), StringComparison.Ordinal);
    }

    // Responds to the first request, then closes the connection on the second.
    private static async Task ServeAsync(TcpListener listener, List<string> requests, CancellationToken end)
    {
        try
        {
            for (; ; )
            {
                using TcpClient connection = await listener.AcceptTcpClientAsync(end);
                NetworkStream stream = connection.GetStream();
                byte[] buffer = new byte[16 * 1024];
                while (await stream.ReadAsync(buffer, end) is > 0 and int read)
                {
                    requests.Add(Encoding.ASCII.GetString(buffer, 0, read));
                    if (requests.Count > 1)
                    {
                        break;
                    }

                    await stream.WriteAsync(Encoding.ASCII.GetBytes(Answer), end);
                }
            }
        }
        catch (OperationCanceledException)
        {
            // The test is over.
        }
    }
}
