using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Diststore.Cluster.Paxos;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Cluster;
using Diststore.Silo.Configuration;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace Diststore.Silo.Voters;

/// <summary>Calls the voters of other processes. Thread-safe.</summary>
internal sealed class VoterConnections : IVoterTransport, IDisposable
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(5);

    // The period in which an open connection renews its host name.
    private static readonly TimeSpan NameCheckPeriod = TimeSpan.FromSeconds(5);

    private readonly NameCache _names;
    private readonly IPAddress _ownAddress;
    private readonly SocketConnectionContextFactory? _sockets; // null without a cluster key
    private readonly ConnectionDelegate? _guardedPipeline; // null without a cluster key
    private readonly HttpClient _http;

    // The addresses whose voter closed the last connection without a reply. The dictionary serves as a set; its values
    // are unused.
    private readonly ConcurrentDictionary<string, bool> _closedWithoutReply = [];

    /// <param name="services">Services with a <see cref="ConnectionGuard"/>, if there is a cluster key.</param>
    /// <param name="names">Resolves the host names of voters.</param>
    /// <param name="ownAddress">The address at which the voter of this machine listens.</param>
    /// <param name="identity">
    /// The identity of this process in the handshake; <see langword="null"/> without a cluster key.
    /// </param>
    /// <param name="isPatient">
    /// True to allow a connection the time of a whole call, as an operator's command can.
    /// </param>
    public VoterConnections(
        IServiceProvider services,
        NameCache names,
        IPAddress ownAddress,
        PeerIdentity? identity,
        bool isPatient = false
    )
    {
        _names = names;
        _ownAddress = ownAddress;
        var handler = new SocketsHttpHandler
        {
            ConnectTimeout = isPatient ? CallTimeout : ConnectTimeout,
            UseProxy = false,
            ConnectCallback = identity is null ? ConnectPlainAsync : ConnectGuardedAsync,
        };
        if (identity is not null)
        {
            _sockets = new SocketConnectionContextFactory(
                new SocketConnectionFactoryOptions(),
                services.GetRequiredService<ILogger<VoterConnections>>()
            );
            var builder = new ConnectionBuilder(services);
            services.GetRequiredService<ConnectionGuard>().Connect(builder, ClusterPort.Voter, identity);
            builder.Run(ProvideStreamAsync);
            _guardedPipeline = builder.Build();
        }

        _http = new HttpClient(handler) { MaxResponseContentBufferSize = VoterServer.MaxBytes, Timeout = CallTimeout };
    }

    /// <summary>
    /// The sorted addresses of the voters that probably require a cluster key; empty if this process has a cluster key.
    /// A voter with a cluster key closes the connection of a process that sends no handshake.
    /// </summary>
    public IReadOnlyList<string> AddressesRequiringKey =>
        _guardedPipeline is null ? [.. _closedWithoutReply.Keys.Order(StringComparer.Ordinal)] : [];

    /// <inheritdoc/>
    public IVoter At(string address) => new RemoteVoter(_http, address, _closedWithoutReply);

    public Task<FoundingOffer> AskForOfferAsync(string address) =>
        new RemoteVoter(_http, address, _closedWithoutReply).CallAsync<FoundingOffer>("offer", new VoterCall());

    /// <inheritdoc/>
    public void Dispose()
    {
        _http.Dispose();
        _sockets?.Dispose();
    }

    private async Task<Socket> OpenSocketAsync(DnsEndPoint target, CancellationToken cancellationToken)
    {
        IPAddress[] addresses = await ResolveAsync(target.Host).WaitAsync(cancellationToken);
        if (addresses.Length == 0)
        {
            throw new SocketException((int)SocketError.HostNotFound, _names.ProblemOf(target.Host));
        }

        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(addresses, target.Port, cancellationToken);
            TcpOptions.SetForCluster(socket);
            if (!IPAddress.TryParse(target.Host, out _))
            {
                _ = CloseIfMovedAsync(socket, target.Host, ((IPEndPoint)socket.RemoteEndPoint!).Address);
            }

            return socket;
        }
        catch (Exception)
        {
            socket.Dispose();
            throw;
        }
    }

    private async Task<IPAddress[]> ResolveAsync(string host)
    {
        // Debian's /etc/hosts maps a machine's own name to the loopback address 127.0.1.1. The voter of this machine
        // does not listen there, but on _ownAddress.
        IPAddress[] found = await _names.ResolveAsync(host);
        bool isOwnName = found.Any(IPAddress.IsLoopback) && !IPAddress.IsLoopback(_ownAddress);
        return isOwnName ? [_ownAddress] : found;
    }

    // Runs until the socket is closed. If another node has taken a voter's former address, a connection to that address
    // works, but never reaches the voter.
    private async Task CloseIfMovedAsync(Socket socket, string host, IPAddress connected)
    {
        while (!socket.SafeHandle.IsClosed)
        {
            IPAddress[] addresses = await ResolveAsync(host);
            if (!addresses.Any(address => address.MapToIPv6().Equals(connected.MapToIPv6())))
            {
                socket.Dispose();
            }

            await Task.Delay(NameCheckPeriod);
        }
    }

    private async ValueTask<Stream> ConnectPlainAsync(
        SocketsHttpConnectionContext context,
        CancellationToken cancellationToken
    )
    {
        Socket socket = await OpenSocketAsync(context.DnsEndPoint, cancellationToken);
        return new NetworkStream(socket, ownsSocket: true);
    }

    // Connects, and runs the handshake with the cluster key. The handshake is ASP.NET connection middleware, which
    // returns no stream. So the TaskCompletionSource "opened" is stored in connection.Features. The last step of
    // _guardedPipeline, ProvideStreamAsync, completes "opened" with the stream for the HTTP client.
    private async ValueTask<Stream> ConnectGuardedAsync(
        SocketsHttpConnectionContext context,
        CancellationToken cancellationToken
    )
    {
        Socket socket = await OpenSocketAsync(context.DnsEndPoint, cancellationToken);
        var opened = new TaskCompletionSource<Stream>(TaskCreationOptions.RunContinuationsAsynchronously);
        ConnectionContext connection = _sockets!.Create(socket);
        connection.Features.Set(opened);
        _ = RunPipelineAsync(connection, opened);
        await using CancellationTokenRegistration registration = cancellationToken.Register(() =>
            opened.TrySetCanceled(cancellationToken)
        );
        return await opened.Task;
    }

    // The last step of _guardedPipeline, after the handshake. It keeps the connection open until the HTTP client closes
    // the stream.
    private static async Task ProvideStreamAsync(ConnectionContext connection)
    {
        await using var stream = new ConnectionStream(connection);
        TaskCompletionSource<Stream> opened = connection.Features.Get<TaskCompletionSource<Stream>>()!;
        if (opened.TrySetResult(stream))
        {
            await stream.Closed;
        }
    }

    private async Task RunPipelineAsync(ConnectionContext connection, TaskCompletionSource<Stream> opened)
    {
        try
        {
            await _guardedPipeline!(connection);
            opened.TrySetException(new IOException("the connection was closed before it was open"));
        }
        catch (Exception exception)
        {
            opened.TrySetException(exception);
        }
        finally
        {
            await connection.DisposeAsync();
        }
    }

    private sealed class RemoteVoter(
        HttpClient http,
        string address,
        ConcurrentDictionary<string, bool> closedWithoutReply
    ) : IVoter
    {
        public Task<VoterInfo> DescribeAsync(Guid askingVoterId) =>
            CallAsync<VoterInfo>("describe", new VoterCall(askingVoterId));

        public Task<VoterInfo> ProbeAsync(Guid voter) => CallAsync<VoterInfo>("probe", new VoterCall(voter));

        public Task<VoterReply> ReadAcceptedAsync(Guid voter) => CallAsync<VoterReply>("read", new VoterCall(voter));

        public Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot) =>
            CallAsync<VoterReply>("prepare", new VoterCall(voter, ballot));

        public Task<VoterReply> AcceptAsync(
            Guid voter,
            Ballot ballot,
            MetadataValue value,
            IReadOnlyDictionary<Guid, long> writeCounts
        ) => CallAsync<VoterReply>("accept", new VoterCall(voter, ballot, value, WriteCounts: writeCounts));

        public Task<VoterReply> SaveWriteCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> writeCounts) =>
            CallAsync<VoterReply>("counts", new VoterCall(voter, WriteCounts: writeCounts));

        public Task<MetadataValue> GetAsync() => CallAsync<MetadataValue>("get", new VoterCall());

        public Task<ProposalReply> ChangeAsync(MetadataChange change) =>
            CallAsync<ProposalReply>("change", new VoterCall(Change: change));

        public Task<IAmAliveTable> ReportAliveAsync(IAmAlive? own) =>
            CallAsync<IAmAliveTable>("alive", new VoterCall(Alive: own));

        public Task<VoterInfo> ResetToGenerationAsync(long generation) =>
            CallAsync<VoterInfo>("new", new VoterCall(Generation: generation));

        public async Task<T> CallAsync<T>(string method, VoterCall call)
        {
            // Buffering gives the request a Content-Length, which the other end checks before it reads the body.
            using JsonContent content = JsonContent.Create(call, VoterJson.Default.VoterCall);
            await content.LoadIntoBufferAsync();
            using HttpResponseMessage response = await PostAsync(method, content);
            if (response.StatusCode == HttpStatusCode.ServiceUnavailable)
            {
                throw new MetadataUnavailableException(await response.Content.ReadAsStringAsync());
            }

            response.EnsureSuccessStatusCode();
            T? reply = await response.Content.ReadFromJsonAsync<T>(VoterJson.Default.Options);
            return reply ?? throw new InvalidDataException($"{address} sent an empty reply");
        }

        private async Task<HttpResponseMessage> PostAsync(string method, HttpContent content)
        {
            bool wasClosedWithoutReply = false;
            try
            {
                return await http.PostAsync($"http://{address}/{method}", content);
            }
            catch (HttpRequestException exception)
            {
                // If the voter is reachable, the error means that the voter has accepted the connection and then closed
                // it.
                HttpRequestError error = exception.HttpRequestError;
                bool isUnreachable = error is HttpRequestError.ConnectionError or HttpRequestError.NameResolutionError;
                bool wasSilent =
                    exception.GetBaseException() is SocketException { SocketErrorCode: SocketError.TimedOut };
                wasClosedWithoutReply = !isUnreachable && !wasSilent;
                throw;
            }
            catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
            {
                // If the connection is reset just after it was accepted, HttpClient throws the bare SocketException.
                // CloseIfMovedAsync can cause the other exception. Callers expect an HttpRequestException.
                throw new HttpRequestException(HttpRequestError.ConnectionError, exception.Message, exception);
            }
            catch (OperationCanceledException exception)
            {
                // HttpClient reports a timeout as a cancellation, for example if the machine is switched off.
                throw new TimeoutException($"{address} does not answer", exception);
            }
            finally
            {
                if (wasClosedWithoutReply)
                {
                    closedWithoutReply[address] = true;
                }
                else
                {
                    closedWithoutReply.TryRemove(address, out _);
                }

                // Without a cluster key, this code can run on the thread that polls all sockets (see
                // SocketCompletions.RunInline). Move to the thread pool, because the caller may go on to build the
                // node's host. On the polling thread, that work would block all sockets for seconds.
                if (!Thread.CurrentThread.IsThreadPoolThread)
                {
                    await Task.Yield();
                }
            }
        }
    }
}
