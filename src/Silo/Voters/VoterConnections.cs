using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using Diststore.Core.Paxos;
using Diststore.Server.Connections.Cluster;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Diststore.Silo.Voters;

/// <summary>Calls the voters of other processes. Thread-safe.</summary>
internal sealed class VoterConnections : IVoterTransport, IDisposable
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(5);

    // Then a name may lead to another machine.
    private static readonly TimeSpan ConnectionLifetime = TimeSpan.FromMinutes(2);

    private readonly IPAddress _own;
    private readonly SocketConnectionContextFactory? _sockets;
    private readonly ConnectionDelegate? _guarded;
    private readonly HttpClient _http;

    // Addresses that closed the last connection without a reply.
    private readonly ConcurrentDictionary<string, bool> _refusing = [];

    /// <param name="services">Services with a <see cref="ConnectionGuard"/>, if there is a key.</param>
    /// <param name="own">The address at which the voter of this machine listens.</param>
    /// <param name="identity">The key of this process, or <see langword="null"/> for none.</param>
    public VoterConnections(IServiceProvider services, IPAddress own, PeerIdentity? identity)
    {
        _own = own;
        var handler = new SocketsHttpHandler
        {
            ConnectTimeout = ConnectTimeout,
            PooledConnectionLifetime = ConnectionLifetime,
            UseProxy = false,
            ConnectCallback = async (target, cancellationToken) =>
                new NetworkStream(await OpenAsync(target.DnsEndPoint, cancellationToken), ownsSocket: true),
        };
        if (identity is not null)
        {
            _sockets = new SocketConnectionContextFactory(
                new SocketConnectionFactoryOptions(),
                services.GetRequiredService<ILogger<VoterConnections>>()
            );
            var builder = new ConnectionBuilder(services);
            services.GetRequiredService<ConnectionGuard>().Connect(builder, ClusterPort.Voter, identity);
            builder.Run(static async connection =>
            {
                await using var stream = new ConnectionStream(connection);
                if (connection.Features.Get<TaskCompletionSource<Stream>>()!.TrySetResult(stream))
                {
                    await stream.Closed;
                }
            });
            _guarded = builder.Build();
            handler.ConnectCallback = (target, cancellationToken) =>
                ConnectAsync(target.DnsEndPoint, cancellationToken);
        }

        _http = new HttpClient(handler) { MaxResponseContentBufferSize = VoterServer.MaxBytes, Timeout = CallTimeout };
    }

    /// <summary>
    /// If this process has no cluster key: the addresses that probably require one, sorted. A voter with a key closes
    /// the connection of a process that sends no handshake.
    /// </summary>
    public IReadOnlyList<string> RequiringKey =>
        _guarded is null ? [.. _refusing.Keys.Order(StringComparer.Ordinal)] : [];

    /// <inheritdoc/>
    public IVoter At(string address) => new RemoteVoter(_http, address, _refusing);

    /// <inheritdoc/>
    public void Dispose()
    {
        _http.Dispose();
        _sockets?.Dispose();
    }

    // Debian's /etc/hosts maps a machine's own name to 127.0.1.1, where no voter listens unless all are on one machine.
    private async Task<Socket> OpenAsync(DnsEndPoint target, CancellationToken cancellationToken)
    {
        IPAddress[] found = await Dns.GetHostAddressesAsync(target.Host, cancellationToken);
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            bool isOwnName = found.Any(IPAddress.IsLoopback) && !IPAddress.IsLoopback(_own);
            await socket.ConnectAsync(isOwnName ? [_own] : found, target.Port, cancellationToken);
            return socket;
        }
        catch (Exception)
        {
            socket.Dispose();
            throw;
        }
    }

    private async ValueTask<Stream> ConnectAsync(DnsEndPoint target, CancellationToken cancellationToken)
    {
        Socket socket = await OpenAsync(target, cancellationToken);
        var opened = new TaskCompletionSource<Stream>(TaskCreationOptions.RunContinuationsAsynchronously);
        ConnectionContext connection = _sockets!.Create(socket);
        connection.Features.Set(opened);
        _ = ServeAsync(connection, opened);
        await using CancellationTokenRegistration timeout = cancellationToken.Register(() =>
            opened.TrySetCanceled(cancellationToken)
        );
        return await opened.Task;
    }

    private async Task ServeAsync(ConnectionContext connection, TaskCompletionSource<Stream> opened)
    {
        try
        {
            await _guarded!(connection);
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

    private sealed class RemoteVoter(HttpClient http, string address, ConcurrentDictionary<string, bool> refusing)
        : IVoter
    {
        public Task<VoterInfo> DescribeAsync(Guid asking) => CallAsync<VoterInfo>("describe", new VoterCall(asking));

        public Task<VoterReply> ReadAcceptedAsync(Guid voter) => CallAsync<VoterReply>("read", new VoterCall(voter));

        public Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot) =>
            CallAsync<VoterReply>("prepare", new VoterCall(voter, ballot));

        public Task<VoterReply> AcceptAsync(
            Guid voter,
            Ballot ballot,
            MetadataValue value,
            IReadOnlyDictionary<Guid, long> counts
        ) => CallAsync<VoterReply>("accept", new VoterCall(voter, ballot, value, Counts: counts));

        public Task<VoterReply> KeepCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> counts) =>
            CallAsync<VoterReply>("counts", new VoterCall(voter, Counts: counts));

        public Task<MetadataValue> GetAsync() => CallAsync<MetadataValue>("get", new VoterCall());

        public Task<ChangeReply> ChangeAsync(MetadataChange change) =>
            CallAsync<ChangeReply>("change", new VoterCall(Change: change));

        public Task<SignsOfLife> ReportAliveAsync(SignOfLife? own) =>
            CallAsync<SignsOfLife>("alive", new VoterCall(Alive: own));

        public Task<VoterInfo> StartNewClusterAsync(long generation) =>
            CallAsync<VoterInfo>("new", new VoterCall(Generation: generation));

        private async Task<T> CallAsync<T>(string method, VoterCall call)
        {
            // With a length, because the other end limits it before it reads.
            using JsonContent content = JsonContent.Create(call, VoterJson.Default.VoterCall);
            await content.LoadIntoBufferAsync();
            using HttpResponseMessage response = await PostAsync(method, content);
            if (response.StatusCode == HttpStatusCode.ServiceUnavailable)
            {
                throw new MetadataUnavailableException(await response.Content.ReadAsStringAsync());
            }

            response.EnsureSuccessStatusCode();
            return await response.Content.ReadFromJsonAsync<T>(VoterJson.Default.Options)
                ?? throw new InvalidDataException($"{address} sent an empty reply");
        }

        // HttpClient reports a timeout as a cancellation, for example if the machine is switched off.
        private async Task<HttpResponseMessage> PostAsync(string method, HttpContent content)
        {
            bool isRefused = false;
            try
            {
                return await http.PostAsync($"http://{address}/{method}", content);
            }
            catch (HttpRequestException exception)
            {
                isRefused =
                    exception.HttpRequestError
                        is not (HttpRequestError.ConnectionError or HttpRequestError.NameResolutionError);
                throw;
            }
            catch (SocketException exception)
            {
                // HttpClient does not wrap it if the connection is reset just after it was accepted.
                throw new HttpRequestException(HttpRequestError.ConnectionError, exception.Message, exception);
            }
            catch (OperationCanceledException exception)
            {
                throw new TimeoutException($"{address} does not answer", exception);
            }
            finally
            {
                if (isRefused)
                {
                    refusing[address] = true;
                }
                else
                {
                    refusing.TryRemove(address, out _);
                }

                // Without a key, this can be the thread that serves sockets. A node builds its host after such calls,
                // which takes seconds.
                if (!Thread.CurrentThread.IsThreadPoolThread)
                {
                    await Task.Yield();
                }
            }
        }
    }
}
