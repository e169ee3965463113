using System.Globalization;
using System.Net;
using System.Text;

namespace Diststore.Client.Tests.Leases;

/// <summary>One key of a cluster, with versions, conditions and idempotency keys. Its rules can be weakened.</summary>
internal sealed class LeaseServer(LeaseWorld world)
{
    private readonly Dictionary<string, (int Status, long Sequence)> _replays = [];
    private byte[]? _value;
    private long _version;
    private long _sequence;

    /// <summary>Called after each write with the current value, or null.</summary>
    public Action<byte[]?>? Written { get; set; }

    /// <summary>Weakens a rule: writes ignore their condition.</summary>
    public bool IgnoresConditions { get; init; }

    /// <summary>Weakens a rule: contenders read a shorter term than the holder has.</summary>
    public bool ShortensTerms { get; init; }

    /// <summary>
    /// Creates the network between a machine and this server. It delays and loses requests and responses.
    /// </summary>
    public HttpMessageHandler Connect(LeaseWorld.Machine machine) => new Network(world, machine, this);

    private HttpResponseMessage Respond(HttpRequestMessage request, byte[] body)
    {
        if (request.RequestUri!.AbsolutePath == "/v1/kv")
        {
            return Response(200, Encoding.UTF8.GetBytes($$"""{"keys":[],"next":null,"id":"1-{{_sequence}}"}"""));
        }

        if (request.Method == HttpMethod.Get)
        {
            return _value is null ? Problem(404, "no-such-key") : Response(200, Shown(_value), _version);
        }

        string key = request.Headers.GetValues("Idempotency-Key").Single();
        if (!_replays.TryGetValue(key, out (int Status, long Sequence) result))
        {
            if (!Holds(request) && !IgnoresConditions)
            {
                return Problem(412, "condition-failed");
            }

            if (request.Method == HttpMethod.Delete && _value is null)
            {
                return Problem(404, "no-such-key");
            }

            result = (_value is null ? 201 : 204, ++_sequence);
            (_value, _version) = (request.Method == HttpMethod.Delete ? null : body, _sequence);
            _replays[key] = result;
            Written?.Invoke(_value);
        }

        return Response(result.Status, [], result.Sequence);
    }

    private byte[] Shown(byte[] value) =>
        ShortensTerms
            ? Encoding.UTF8.GetBytes(
                Encoding.UTF8.GetString(value).Replace("\"termMs\":5000", "\"termMs\":3000", StringComparison.Ordinal)
            )
            : value;

    private bool Holds(HttpRequestMessage request) =>
        request.Headers.IfNoneMatch.Count > 0
            ? _value is null
            : _value is not null && request.Headers.IfMatch.Single().Tag == Tag(_version);

    private static string Tag(long sequence) => string.Create(CultureInfo.InvariantCulture, $"\"1-{sequence}\"");

    private static HttpResponseMessage Problem(int status, string code)
    {
        HttpResponseMessage response = Response(status, []);
        response.Headers.Add("Diststore-Problem", code);
        return response;
    }

    private static HttpResponseMessage Response(int status, byte[] body, long? version = null)
    {
        var response = new HttpResponseMessage((HttpStatusCode)status) { Content = new ByteArrayContent(body) };
        response.Headers.Add("Diststore-Node", "n1");
        if (version is { } sequence)
        {
            response.Headers.TryAddWithoutValidation("ETag", Tag(sequence));
        }

        return response;
    }

    private sealed class Network(LeaseWorld world, LeaseWorld.Machine machine, LeaseServer server) : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        )
        {
            if (request.RequestUri!.AbsolutePath == "/v1/changes")
            {
                return Task.FromResult(Problem(501, "not-implemented")); // Contenders poll.
            }

            // Continuations run inline, so that everything happens on the thread of the simulation.
            var response = new TaskCompletionSource<HttpResponseMessage>();
            cancellationToken.UnsafeRegister(_ => response.TrySetCanceled(cancellationToken), null);
            byte[] body = request.Content is null
                ? []
                : request.Content.ReadAsByteArrayAsync(CancellationToken.None).GetAwaiter().GetResult();
            var copy = new HttpRequestMessage(request.Method, request.RequestUri);
            foreach ((string name, IEnumerable<string> values) in request.Headers)
            {
                copy.Headers.TryAddWithoutValidation(name, values);
            }

            if (!IsLost())
            {
                // A slow request can arrive after the client has given up.
                world.After(Delay(), () =>
                {
                    HttpResponseMessage answer = server.Respond(copy, body);
                    if (!IsLost())
                    {
                        machine.After(Delay(), () => response.TrySetResult(answer));
                    }
                });
            }

            return response.Task;
        }

        private bool IsLost() => machine.IsCutOff || world.Random.NextDouble() < 0.03;

        private TimeSpan Delay() =>
            world.Random.NextDouble() switch
            {
                < 0.02 => world.Between(0.1, 8),
                < 0.5 when machine.IsSlow => world.Between(0.5, 2),
                _ => world.Between(0.0001, 0.05),
            };
    }
}
