using System.Net;
using System.Net.Sockets;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests;

/// <summary>The connects in progress, at a server that accepts connections and then stays silent.</summary>
public sealed class ConnectLimitTests : IDisposable
{
    private const int Calls = 3 * ConnectLimit.MaxPerAddress;

    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(7); // no other timer has this duration

    private readonly TestTime _time = new();
    private readonly TcpListener _server = new(IPAddress.Loopback, 0);
    private readonly List<Socket> _accepted = [];
    private readonly HttpClient _http;

    public ConnectLimitTests()
    {
        _server.Start();
        var handler = new SocketsHttpHandler { UseProxy = false, ConnectTimeout = ConnectTimeout };
        ConnectLimit.Apply(handler, _time);
        _http = new HttpClient(handler);
    }

    public void Dispose()
    {
        _http.Dispose();
        _server.Dispose();
        _accepted.ForEach(static socket => socket.Dispose());
    }

    [Fact]
    public async Task A_connect_waits_without_a_timeout_until_a_handshake_has_ended()
    {
        _ = CallAsync($"https://{_server.LocalEndpoint}");
        await AcceptAsync(ConnectLimit.MaxPerAddress);
        await Task.Delay(TimeSpan.FromMilliseconds(200), TimeProvider.System); // to see that no other one follows
        Assert.False(_server.Pending());
        Assert.Equal(ConnectLimit.MaxPerAddress, _time.CountTimers(ConnectTimeout));

        _accepted[0].Dispose();

        await AcceptAsync(1);
    }

    [Fact]
    public async Task Open_connections_do_not_count_although_their_responses_are_slow()
    {
        _ = CallAsync($"http://{_server.LocalEndpoint}");

        await AcceptAsync(Calls);

        await Eventually.TrueAsync(() => !_time.HasTimer(ConnectTimeout));
    }

    [Fact]
    public async Task At_a_frozen_server_the_waiting_connects_fail_with_the_first_timeout()
    {
        Task<Exception?[]> calls = CallAsync($"https://{_server.LocalEndpoint}");
        await AcceptAsync(ConnectLimit.MaxPerAddress);

        // The handler begins its connects on the thread pool, so the last ones can miss the first timeout.
        Exception?[] errors = await _time.FireUntilAsync(ConnectTimeout, calls);
        while (_server.Pending())
        {
            await AcceptAsync(1);
        }

        Assert.True(_accepted.Count < Calls, "each connect has waited for a timeout of its own");
        foreach (Exception? error in errors)
        {
            Assert.NotNull(error);
            Assert.Equal(FailureKind.NotSent, Failure.Of(error, mayHaveArrived: true, isTimeout: false).Kind);
        }
    }

    [Fact]
    public async Task A_frozen_server_does_not_delay_the_connects_to_another()
    {
        using var other = new TcpListener(IPAddress.Loopback, 0);
        other.Start();
        _ = CallAsync($"https://{_server.LocalEndpoint}");
        await AcceptAsync(ConnectLimit.MaxPerAddress);

        _ = CallAsync($"https://{other.LocalEndpoint}");

        await Eventually.TrueAsync(other.Pending);
    }

    [Fact]
    public async Task The_client_retries_a_handshake_that_has_timed_out()
    {
        var reason = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        var options = new DiststoreClientOptions
        {
            TimeProvider = _time,
            ConnectTimeout = ConnectTimeout,
            OnRetry = retry => reason.TrySetResult(retry.Reason),
        };
        using var client = new DiststoreClient(options.AddAddresses($"https://{_server.LocalEndpoint}"));
        _ = client.PutAsync("key", "value");
        await AcceptAsync(1);
        Assert.True(_time.HasTimer(ConnectTimeout));

        _time.FireAll(ConnectTimeout);

        Assert.Contains("ConnectTimeout", await reason.Task.WaitAsync(Eventually.Timeout), StringComparison.Ordinal);
    }

    private Task<Exception?[]> CallAsync(string address) =>
        Task.WhenAll(
            Enumerable
                .Range(0, Calls)
                .Select(_ => Record.ExceptionAsync(() => _http.GetAsync(new Uri(address))).AsTask())
        );

    private async Task AcceptAsync(int count)
    {
        for (int i = 0; i < count; i++)
        {
            _accepted.Add(await _server.AcceptSocketAsync().WaitAsync(Eventually.Timeout));
        }
    }
}
