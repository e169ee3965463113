using System.Globalization;
using System.Net.Sockets;
using System.Text;
using Diststore.Tests.Common.Http;

namespace Diststore.Tests.Common;

/// <summary>One request of a scenario and its expected response.</summary>
/// <param name="Request">Method and target. <c>{k}</c> stands for a unique key.</param>
/// <param name="Status">The expected status code.</param>
/// <param name="Says">Text that the response must contain. After a <c>=</c>, the complete body.</param>
/// <param name="Body">The request body.</param>
/// <param name="Headers">The request headers.</param>
/// <param name="Has">Text that the response headers must contain.</param>
/// <param name="Lacks">Text that the response headers must not contain.</param>
internal sealed record VerbStep(
    string Request,
    int Status,
    string? Says = null,
    string? Body = null,
    string? Headers = null,
    string? Has = null,
    string? Lacks = null
);

/// <summary>
/// Valid and invalid requests for each verb. They run over HTTP against any server. An error must name the problem, and
/// the request must change nothing.
/// </summary>
internal static class VerbScenarios
{
    private const string Json = "Content-Type: application/json\r\n";
    private const string Form = "Content-Type: application/x-www-form-urlencoded\r\n";
    private const string Text = "Content-Type: text/plain\r\n";

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private static readonly Dictionary<string, VerbStep[]> Table = new(StringComparer.Ordinal)
    {
        ["put with an end"] =
        [
            new("PUT /v1/kv/{k}?ttl=100", 201, Body: "v", Headers: Text),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=v", Has: "Diststore-Expires-In: "),
            new("PUT /v1/kv/{k}?expiresAt=2999-01-01T00:00:00Z", 204, Body: "w"),
            new("GET /v1/kv?prefix={k}", 200, "\"expiresAt\":\"2999-01-01T00:00:00.000Z\""),
            new("PUT /v1/kv/{k}?expiresAt=2999-01-01T02:00:00.5%2B01:00", 204, Body: "w"),
            new("GET /v1/kv?prefix={k}", 200, "\"expiresAt\":\"2999-01-01T01:00:00.500Z\""),
            new("PUT /v1/kv/{k}?expiresAt=2999-01-01T00:00:00.123456789Z", 204, Body: "w"),
            new("GET /v1/kv?prefix={k}", 200, "\"expiresAt\":\"2999-01-01T00:00:00.123Z\""),
            new("PUT /v1/kv/{k}/bad?expiresAt=2999-01-01T00:00:00.123456789", 400, "expiresAt", Body: "v"),
            new("PUT /v1/kv/{k}", 204, Body: "w"),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=w", Lacks: "Diststore-Expires-In"),
            new("PUT /v1/kv/{k}/bad?ttl=1&expiresAt=2999-01-01T00:00:00Z", 400, "ttl and expiresAt", Body: "v"),
            new("PUT /v1/kv/{k}/bad?expiresAt=2999-01-01", 400, "expiresAt", Body: "v"),
            new("PUT /v1/kv/{k}/bad?expiresAt=2999-01-01T00:00:00", 400, "expiresAt", Body: "v"),
            new("PUT /v1/kv/{k}/bad?expiresAt=2999-01-01T00:00:00+01:00", 400, "expiresAt", Body: "v"),
            new("PUT /v1/kv/{k}/bad?expiresAt=", 400, "expiresAt", Body: "v"),
            new("PUT /v1/kv/{k}/bad?ttl=none", 400, "ttl", Body: "v"),
            new("GET /v1/kv/{k}/bad?consistency=strong", 404),
        ],
        ["post of a form"] =
        [
            new("POST /", 200, "stored", Body: "key={k}&value=a+b&ttl=100", Headers: Form),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=a b", Has: "Diststore-Expires-In: "),
            new("POST /", 400, "the field tll is not known here", Body: "key={k}/bad&value=v&tll=5", Headers: Form),
            new(
                "POST /local",
                400,
                "the field tll is not known here",
                Body: "key={k}/bad&value=v&tll=5",
                Headers: Form
            ),
            new("GET /get/{k}/bad", 404),
        ],
        ["touch"] =
        [
            new("PATCH /v1/kv/{k}?ttl=10", 404, "no-such-key"),
            new("PUT /v1/kv/{k}", 201, Body: "kept", Headers: "Content-Type: text/x\r\n"),
            new("PATCH /v1/kv/{k}?ttl=100", 204, Has: "ETag: "),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=kept", Has: "Diststore-Expires-In: "),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=kept", Has: "Content-Type: text/x"),
            new("PATCH /v1/kv/{k}?ttl=none", 204),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=kept", Lacks: "Diststore-Expires-In"),
            new("PATCH /v1/kv/{k}?expiresAt=2999-01-01T00:00:00Z", 204),
            new("PATCH /v1/kv/{k}?ttl=5", 412, "condition-failed", Headers: "If-Match: \"1-999999999\"\r\n"),
            new("PATCH /v1/kv/{k}?ttl=5", 412, "condition-failed", Headers: "If-None-Match: *\r\n"),
            new("PATCH /v1/kv/{k}", 400, "ttl=SECONDS"),
            new("PATCH /v1/kv/{k}?ttl=0", 400, "ttl"),
            new("PATCH /v1/kv/{k}?ttl=none&expiresAt=2999-01-01T00:00:00Z", 400, "ttl"),
            new("PATCH /v1/kv/{k}?add=1", 400, "add"),
            new("PATCH /v1/kv/{k}?ttl=5", 400, "no body", Body: "x"),
            new("GET /v1/kv?prefix={k}", 200, "\"expiresAt\":\"2999-01-01T00:00:00.000Z\""),
            new("PATCH /v1/kv/{k}?expiresAt=1970-01-01T00:00:00Z", 204),
            new("GET /v1/kv/{k}?consistency=strong", 404, "no-such-key"),
        ],
        ["add"] =
        [
            new("POST /v1/kv/{k}?add=5&ttl=100", 200, "=5", Has: "Content-Type: text/plain"),
            new("POST /v1/kv/{k}?add=-7&ttl=1", 200, "=-2", Has: "ETag: "),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=-2", Has: "Diststore-Expires-In: "),
            new("POST /v1/kv/{k}?add=9223372036854775807", 200, "=9223372036854775805"),
            new("POST /v1/kv/{k}?add=3", 409, "beyond"),
            new("POST /v1/kv/{k}?add=0", 200, "=9223372036854775805"),
            new("POST /v1/kv/{k}?add=1", 412, "condition-failed", Headers: "If-None-Match: *\r\n"),
            new("POST /v1/kv/{k}", 400, "add"),
            new("POST /v1/kv/{k}?add=", 400, "add"),
            new("POST /v1/kv/{k}?add=%2B1", 400, "add"),
            new("POST /v1/kv/{k}?add=01", 400, "add"),
            new("POST /v1/kv/{k}?add=-0", 400, "add"),
            new("POST /v1/kv/{k}?add=1.5", 400, "add"),
            new("POST /v1/kv/{k}?add=9223372036854775808", 400, "add"),
            new("POST /v1/kv/{k}?add=1&ttl=none", 400, "ttl"),
            new("POST /v1/kv/{k}?add=1&add=1", 400, "twice"),
            new("POST /v1/kv/{k}?add=1", 400, "no body", Body: "x"),
            new("GET /v1/kv/{k}?consistency=strong", 200, "=9223372036854775805"),
            new("PUT /v1/kv/{k}/text", 201, Body: "007"),
            new("POST /v1/kv/{k}/text?add=1", 409, "no whole number"),
            new("GET /v1/kv/{k}/text?consistency=strong", 200, "=007"),
        ],
        ["transaction"] =
        [
            Transaction(
                200,
                """
                {"conditions":[{"key":"{k}/a","exists":false}],
                 "operations":[{"put":"{k}/a","value":"YQ==","contentType":"text/x","ttl":100},{"add":"{k}/n","by":3}]}
                """,
                "\"number\":\"3\""
            ),
            new("GET /v1/kv/{k}/a?consistency=strong", 200, "=a", Has: "Content-Type: text/x"),
            Transaction(
                412,
                """{"conditions":[{"key":"{k}/n","exists":true},{"key":"{k}/a","exists":false}]}""",
                "\"failed\":[1]"
            ),
            Transaction(
                412,
                """{"conditions":[{"key":"{k}/a","version":"1-999999999"}],"operations":[{"delete":"{k}/n"}]}""",
                "condition-failed"
            ),
            Transaction(200, """{"operations":[{"touch":"{k}/a","ttl":200}]}""", "\"results\""),
            Transaction(
                200,
                """{"conditions":[{"key":"{k}/a","value":"YQ=="}],"operations":[{"touch":"{k}/a","ttl":300}]}""",
                "\"results\""
            ),
            Transaction(
                412,
                """{"conditions":[{"key":"{k}/a","value":"Yg=="},{"key":"{k}/none","value":""}]}""",
                "\"failed\":[0,1]"
            ),
            Transaction(200, """{"operations":[{"delete":"{k}/none"}]}""", "\"version\":null"),
            Transaction(200, """{"operations":[{"ttl":"none","touch":"{k}/a"},{"delete":"{k}/n"}]}""", "\"results\""),
            new("GET /v1/kv/{k}/a?consistency=strong", 200, "=a", Lacks: "Diststore-Expires-In"),
            new("GET /v1/kv/{k}/n?consistency=strong", 404),
            Transaction(
                409,
                """{"operations":[{"put":"{k}/b","value":""},{"touch":"{k}/none","ttl":5}]}""",
                "/none'): there is no such key"
            ),
            Transaction(
                409,
                """{"operations":[{"put":"{k}/b","value":""},{"add":"{k}/a","by":5}]}""",
                "/a'): the value is no whole number"
            ),
            Transaction(400, "{}", "neither conditions nor operations"),
            Transaction(400, """{"conditions":[],"operations":[]}""", "neither conditions nor operations"),
            Transaction(400, """{"operations":[{"put":"{k}/b","value":""},{"delete":"{k}/b"}]}""", "same key"),
            Transaction(
                400,
                """{"conditions":[{"key":"{k}/b","exists":true},{"key":"{k}/b","exists":true}]}""",
                "same key"
            ),
            Transaction(400, """{"conditions":[{"key":"{k}/b"}]}""", "exactly one of version, exists and value"),
            Transaction(
                400,
                """{"conditions":[{"key":"{k}/b","exists":true,"version":"1-2"}]}""",
                "exactly one of version, exists and value"
            ),
            Transaction(
                400,
                """{"conditions":[{"key":"{k}/b","exists":true,"value":""}]}""",
                "exactly one of version, exists and value"
            ),
            Transaction(400, """{"conditions":[{"key":"{k}/b","value":"a"}]}""", "not Base64"),
            Transaction(400, """{"conditions":[{"key":"{k}/b","version":"1"}]}""", "must be a version"),
            Transaction(400, """{"operations":[{"value":"YQ=="}]}""", "one of put, delete, add and touch"),
            Transaction(
                400,
                """{"operations":[{"put":"{k}/b","delete":"{k}/b","value":""}]}""",
                "one of put, delete, add and touch"
            ),
            Transaction(400, """{"operations":[{"put":"{k}/b"}]}""", "put needs value"),
            Transaction(400, """{"operations":[{"delete":"{k}/b","value":""}]}""", "only put takes value"),
            Transaction(400, """{"operations":[{"add":"{k}/b"}]}""", "add needs by"),
            Transaction(400, """{"operations":[{"add":"{k}/b","by":1.5}]}""", "operations[0].by"),
            Transaction(400, """{"operations":[{"touch":"{k}/a"}]}""", "touch needs ttl or expiresAt"),
            Transaction(400, """{"operations":[{"put":"{k}/b","value":"","ttl":"none"}]}""", "only touch takes ttl"),
            Transaction(
                400,
                """{"operations":[{"put":"{k}/b","value":"","ttl":1,"expiresAt":"2999-01-01T00:00:00Z"}]}""",
                "cannot be combined"
            ),
            Transaction(400, """{"operations":[{"put":"{k}/b","value":"","ttl":0}]}""", "ttl must be a number"),
            Transaction(400, """{"operations":[{"put":"{k}/b","value":"a"}]}""", "not Base64"),
            Transaction(400, """{"operations":[{"put":"","value":""}]}""", "the key is empty"),
            Transaction(400, """{"operations":[{"put":"a\u0000","value":""}]}""", "NUL"),
            Transaction(400, """{"operations":[{"put":"{k}/b","value":"","contentType":"ä"}]}""", "Content-Type"),
            Transaction(400, """{"operations":[{"put":"{k}/b","value":"","colour":"red"}]}""", "colour"),
            Transaction(
                400,
                $"{{\"operations\":[{string.Join(',', Enumerable.Repeat("{\"delete\":\"a\"}", 65))}]}}",
                "same key"
            ),
            Transaction(
                400,
                $"{{\"operations\":[{string.Join(',', Enumerable.Range(0, 257).Select(Delete))}]}}",
                "more than 256"
            ),
            new("POST /v1/transaction?x=1", 400, "the parameter x", Body: "{}", Headers: Json),
            new("POST /v1/transaction", 415, "application/json", Body: "{}", Headers: Text),
            new("GET /v1/transaction", 405, "POST"),
            new("GET /v1/kv/{k}/b?consistency=strong", 404),
        ],
        ["delete by prefix"] =
        [
            new("PUT /v1/kv/{k}/a", 201, Body: "1"),
            new("PUT /v1/kv/{k}/b", 201, Body: "2"),
            new("PUT /v1/kv/{k}/c", 201, Body: "3"),
            new("PUT /v1/kv/{k}-other", 201, Body: "4"),
            new("DELETE /v1/kv?prefix={k}/&limit=2", 200, "={\"deleted\":2,\"more\":true}"),
            new("GET /v1/kv?prefix={k}&count=true", 200, "\"count\":2"),
            new("DELETE /v1/kv?prefix={k}/", 200, "={\"deleted\":1,\"more\":false}"),
            new("DELETE /v1/kv?prefix={k}/", 200, "={\"deleted\":0,\"more\":false}"),
            new("DELETE /v1/kv", 400, "prefix"),
            new("DELETE /v1/kv?prefix=", 400, "prefix"),
            new("DELETE /v1/kv?prefix={k}&all=yes", 400, "do not go together"),
            new("DELETE /v1/kv?all=true", 400, "all takes yes"),
            new("DELETE /v1/kv?prefix=%00", 400, "NUL"),
            new("DELETE /v1/kv?prefix={k}&limit=0", 400, "limit"),
            new("DELETE /v1/kv?prefix={k}&limit=100001", 400, "limit"),
            new("DELETE /v1/kv?prefix={k}&after=a", 400, "after"),
            new("DELETE /v1/kv?prefix={k}", 400, "If-Match", Headers: "If-Match: *\r\n"),
            new("DELETE /v1/kv?prefix={k}", 400, "Idempotency-Key", Headers: "Idempotency-Key: a\r\n"),
            new("POST /v1/kv", 405, "DELETE"),
            new("GET /v1/kv/{k}-other?consistency=strong", 200, "=4"),
        ],
        ["idempotency key"] =
        [
            new(
                "POST /v1/kv/{k}?add=5",
                200,
                "=5",
                Headers: "Idempotency-Key: \"{k}-1\"\r\n",
                Lacks: "Idempotency-Replayed"
            ),
            new(
                "POST /v1/kv/{k}?add=5",
                200,
                "=5",
                Headers: "Idempotency-Key: \"{k}-1\"\r\n",
                Has: "Idempotency-Replayed: true"
            ),
            new("POST /v1/kv/{k}?add=6", 422, "key-reused", Headers: "Idempotency-Key: \"{k}-1\"\r\n"),
            new("DELETE /v1/kv/{k}", 422, "key-reused", Headers: "Idempotency-Key: \"{k}-1\"\r\n"),
            new("PUT /v1/kv/{k}/p", 201, Body: "v", Headers: "If-None-Match: *\r\nIdempotency-Key: {k}-2\r\n"),
            new(
                "PUT /v1/kv/{k}/p",
                201,
                Body: "v",
                Headers: "If-None-Match: *\r\nIdempotency-Key: \"{k}-2\"\r\n",
                Has: "Idempotency-Replayed: true"
            ),
            new("PUT /v1/kv/{k}/p", 422, Body: "w", Headers: "If-None-Match: *\r\nIdempotency-Key: {k}-2\r\n"),
            new("PUT /v1/kv/{k}/p", 422, Body: "v", Headers: "Idempotency-Key: {k}-2\r\n"),
            new("PUT /v1/kv/{k}/p", 422, Body: "v", Headers: "If-None-Match: *\r\nIdempotency-Key: {k}-2\r\n" + Text),
            new("PATCH /v1/kv/{k}/p?ttl=100", 204, Headers: "Idempotency-Key: {k}-3\r\n"),
            new(
                "PATCH /v1/kv/{k}/p?ttl=100",
                204,
                Headers: "Idempotency-Key: {k}-3\r\n",
                Has: "Idempotency-Replayed: true"
            ),
            new("DELETE /v1/kv/{k}/p", 204, Headers: "Idempotency-Key: {k}-4\r\n"),
            new("DELETE /v1/kv/{k}/p", 204, Headers: "Idempotency-Key: {k}-4\r\n", Has: "Idempotency-Replayed: true"),
            new("DELETE /v1/kv/{k}/p", 404, Headers: "Idempotency-Key: {k}-5\r\n"),
            new("POST /{k}/plain", 200, "stored", Body: "x", Headers: Text + "Idempotency-Key: {k}-6\r\n"),
            new(
                "POST /{k}/plain",
                200,
                "stored",
                Body: "x",
                Headers: Text + "Idempotency-Key: {k}-6\r\n",
                Has: "Idempotency-Replayed: true"
            ),
            Transaction(200, """{"operations":[{"add":"{k}/t","by":1}]}""", "\"1\"", "Idempotency-Key: {k}-7\r\n"),
            Transaction(
                200,
                """{"operations":[{"add":"{k}/t","by":1}]}""",
                "\"1\"",
                "Idempotency-Key: {k}-7\r\n",
                "Idempotency-Replayed: true"
            ),
            Transaction(422, """{"operations":[{"add":"{k}/t","by":2}]}""", "key-reused", "Idempotency-Key: {k}-7\r\n"),
            new("GET /v1/kv/{k}/t?consistency=strong", 200, "=1"),
            new("GET /v1/kv/{k}", 400, "Idempotency-Key", Headers: "Idempotency-Key: a\r\n"),
            new("PUT /{k}", 405, "POST", Body: "x", Headers: "Idempotency-Key: a\r\n"),
            new("POST /local/{k}", 400, "Idempotency-Key", Body: "x", Headers: "Idempotency-Key: a\r\n"),
            new(
                "POST /v1/read",
                400,
                "Idempotency-Key",
                Body: "{\"keys\":[]}",
                Headers: Json + "Idempotency-Key: a\r\n"
            ),
            new("PUT /v1/kv/{k}/bad", 400, "Idempotency-Key", Body: "v", Headers: "Idempotency-Key: \r\n"),
            new("PUT /v1/kv/{k}/bad", 400, "Idempotency-Key", Body: "v", Headers: "Idempotency-Key: \"\"\r\n"),
            new("PUT /v1/kv/{k}/bad", 400, "Idempotency-Key", Body: "v", Headers: "Idempotency-Key: \"a\r\n"),
            new("PUT /v1/kv/{k}/bad", 400, "Idempotency-Key", Body: "v", Headers: "Idempotency-Key: \"a\"b\r\n"),
            new("PUT /v1/kv/{k}/bad", 400, "Idempotency-Key", Body: "v", Headers: "Idempotency-Key: a b\r\n"),
            new("PUT /v1/kv/{k}/bad", 400, "Idempotency-Key", Body: "v", Headers: "Idempotency-Key: \"\\x\"\r\n"),
            new(
                "PUT /v1/kv/{k}/bad",
                400,
                "Idempotency-Key",
                Body: "v",
                Headers: "Idempotency-Key: a\r\nIdempotency-Key: b\r\n"
            ),
            new(
                "PUT /v1/kv/{k}/bad",
                400,
                "Idempotency-Key",
                Body: "v",
                Headers: $"Idempotency-Key: {new string('a', 256)}\r\n"
            ),
            new(
                "PUT /v1/kv/{k}/good",
                201,
                Body: "v",
                Headers: "Idempotency-Key: \"{k} \\\"\\\\ " + new string('b', 200) + "\"\r\n"
            ),
            new("GET /v1/kv/{k}/bad?consistency=strong", 404),
        ],
    };

    /// <summary>The names of the scenarios.</summary>
    public static IEnumerable<string> Names => Table.Keys;

    /// <summary>Runs a scenario against a server. Returns the first problem, or null.</summary>
    public static Task<string?> RunAsync(
        string name,
        string address,
        int port,
        Func<string, int, string, string, string?>? check = null
    ) => RunAsync(name, (step, key) => SendAsync(step, key, address, port), check);

    /// <summary>
    /// Runs a scenario by <paramref name="send"/>, which gets a step and the key. Returns the first problem, or null.
    /// </summary>
    public static async Task<string?> RunAsync(
        string name,
        Func<VerbStep, string, Task<(int Status, string Headers, string Body)>> send,
        Func<string, int, string, string, string?>? check = null
    )
    {
        string key = $"verbs-{Guid.NewGuid():N}";
        foreach (VerbStep step in Table[name])
        {
            (int status, string headers, string body) = await send(step, key);
            string? problem;
            if (status != step.Status)
            {
                problem = $"status {status}";
            }
            else if (step.Says is ['=', ..] && body != step.Says[1..])
            {
                problem = "another body";
            }
            else if (
                step.Says is not (null or ['=', ..])
                && !body.Contains(step.Says, StringComparison.Ordinal)
                && !headers.Contains(step.Says, StringComparison.Ordinal)
            )
            {
                problem = $"it does not say {step.Says}";
            }
            else if (step.Has is not null && !headers.Contains(step.Has, StringComparison.OrdinalIgnoreCase))
            {
                problem = $"no {step.Has}";
            }
            else if (step.Lacks is not null && headers.Contains(step.Lacks, StringComparison.OrdinalIgnoreCase))
            {
                problem = $"it has {step.Lacks}";
            }
            else
            {
                problem = check?.Invoke(step.Request, status, headers, body);
            }

            if (problem is not null)
            {
                return $"{step.Request} {step.Headers} {step.Body}: {problem}\n{headers}\n\n{body}";
            }
        }

        return null;
    }

    private static string Delete(int key) => $"{{\"delete\":\"{key}\"}}";

    private static VerbStep Transaction(
        int status,
        string body,
        string? says = null,
        string headers = "",
        string? has = null
    ) => new("POST /v1/transaction", status, says, body, Json + headers, has);

    /// <summary>Sends the request of a step on a new connection.</summary>
    public static async Task<(int Status, string Headers, string Body)> SendAsync(
        VerbStep step,
        string key,
        string address,
        int port
    )
    {
        using var deadline = new CancellationTokenSource(Deadline);
        using var client = new TcpClient();
        await client.ConnectAsync(address, port, deadline.Token);
        NetworkStream stream = client.GetStream();
        byte[] body = Encoding.UTF8.GetBytes(step.Body?.Replace("{k}", key, StringComparison.Ordinal) ?? "");
        string length = step.Body is null
            ? ""
            : string.Create(CultureInfo.InvariantCulture, $"Content-Length: {body.Length}\r\n");
        string header =
            $"{step.Request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{length}{step.Headers}\r\n";
        await stream.WriteAsync(
            Encoding.Latin1.GetBytes(header.Replace("{k}", key, StringComparison.Ordinal)),
            deadline.Token
        );
        await stream.WriteAsync(body, deadline.Token);
        using var received = new MemoryStream();
        await stream.CopyToAsync(received, deadline.Token);
        if (received.Length == 0)
        {
            return (0, "", "");
        }

        Answer answer = Answer.Parse(received.ToArray());
        return (answer.Status, answer.Headers, answer.Body);
    }
}
