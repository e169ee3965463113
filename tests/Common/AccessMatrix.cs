namespace Diststore.Tests.Common;

/// <summary>An access token of the matrix.</summary>
/// <param name="Text">The access token; null for requests without one.</param>
/// <param name="Role">Its role; null if the server does not know it.</param>
/// <param name="HasPrefix">Whether it is only for keys that begin with <see cref="AccessMatrix.Prefix"/>.</param>
/// <param name="HasRules">Whether it may also read the keys that begin with <see cref="AccessMatrix.Shared"/>.</param>
internal sealed record MatrixToken(string? Text, string? Role, bool HasPrefix = false, bool HasRules = false)
{
    /// <inheritdoc/>
    public override string ToString() => Text ?? "no token";
}

/// <summary>A request of the matrix.</summary>
/// <param name="Route">The method and the path of the route.</param>
/// <param name="Role">The lowest role that the route needs; null if it needs no access token.</param>
/// <param name="Target">The request target. <c>{k}</c> stands for a key, here and in the body.</param>
/// <param name="Body">The request body.</param>
/// <param name="Headers">The request headers.</param>
/// <param name="Shows">A part of the successful response to an access token with a prefix.</param>
/// <param name="TakesPrefixes">Whether access tokens with a prefix can use the route.</param>
/// <param name="SpansRules">Whether the request lists all keys, which a token with several rules may not.</param>
/// <param name="OnlyReadsKey">Whether the request writes, but not its <c>{k}</c>.</param>
internal sealed record AccessCase(
    string Route,
    string? Role,
    string Target,
    string? Body = null,
    string Headers = "",
    string Shows = "",
    bool TakesPrefixes = true,
    bool SpansRules = false,
    bool OnlyReadsKey = false
)
{
    /// <summary>Whether the request names a key. It is refused if the key is outside of the token's prefix.</summary>
    public bool NamesKey => $"{Target}{Body}".Contains("{k}", StringComparison.Ordinal);
}

/// <summary>
/// Requests for every route, with tokens of every role, and with keys inside and outside of the token's prefix. They
/// run over HTTP against any server. A refused request must change nothing. No response may show a key outside of the
/// prefix.
/// </summary>
internal static class AccessMatrix
{
    /// <summary>The prefix of the access tokens that have one.</summary>
    public const string Prefix = "mine/";

    /// <summary>The prefix that the access token with several rules may only read.</summary>
    public const string Shared = "ours/";

    private const string Readable = Shared + "a";
    private const string Inside = Prefix + "a";
    private const string Secret = "secret";

    // Directly before and after all keys with the prefix.
    private const string Before = "mine-" + Secret;
    private const string After = "mine0" + Secret;

    private const string Json = "Content-Type: application/json\r\n";
    private const string Form = "Content-Type: application/x-www-form-urlencoded\r\n";

    /// <summary>All access tokens, from the weakest to the strongest.</summary>
    public static IReadOnlyList<MatrixToken> Tokens { get; } =
    [
        new(null, null),
        new("unknown", null),
        new("scraper", "metrics"),
        new("reader-of-some", "read", HasPrefix: true),
        new("reader", "read"),
        new("writer-of-some", "write", HasPrefix: true),
        new("writer-with-rules", "write", HasPrefix: true, HasRules: true),
        new("writer", "write"),
        new("admin", "admin"),
    ];

    /// <summary>All requests. A new route needs at least one.</summary>
    public static IReadOnlyList<AccessCase> Cases { get; } =
    [
        new("GET /v1/kv/{key}", "read", "/v1/kv/{k}"),
        new("GET /v1/elements/{key}", "read", "/v1/elements/{k}"),
        new("GET /v1/databases", "read", "/v1/databases", TakesPrefixes: false),
        new("GET /v1/queues", "read", "/v1/queues?prefix={k}"),
        new("GET /v1/queues/metrics", "metrics", "/v1/queues/metrics?prefix={k}"),
        new("GET /get/{key}", "read", "/get/{k}"),
        new("GET /getlocal/{key}", "read", "/getlocal/{k}"),
        new("GET /list", "read", "/list", Shows: Inside),
        new("GET /v1/kv", "read", "/v1/kv?limit=1000", Shows: Inside, SpansRules: true),
        new("GET /v1/kv", "read", "/v1/kv?prefix=min&values=true", Shows: Inside),
        new("GET /v1/kv", "read", "/v1/kv?after=mine", Shows: Inside, SpansRules: true),
        new("GET /v1/kv", "read", "/v1/kv?count=true", Shows: "\"count\":1,", SpansRules: true),
        new("GET /v1/kv", "read", "/v1/kv?prefix={k}"),
        new("GET /v1/kv", "read", "/v1/kv?limit=0", Shows: "\"id\""),
        new("GET /v1/deployments", "read", "/v1/deployments?prefix={k}"),
        new("GET /v1/history", "read", "/v1/history", SpansRules: true),
        new("GET /v1/history", "read", "/v1/history?prefix={k}"),
        new("GET /v1/history/{key}", "read", "/v1/history/{k}"),
        new("DELETE /v1/history/{key}", "admin", "/v1/history/{k}"),
        new("POST /v1/read", "read", "/v1/read", $$"""{"keys":["{{Inside}}","{k}"]}""", Json),
        new("GET /v1/changes", "read", "/v1/changes?live=false", Shows: Inside, SpansRules: true),
        new("GET /v1/changes", "read", "/v1/changes?live=false&prefix=min&values=false", Shows: Inside),
        new("GET /v1/changes", "read", "/v1/changes?live=false&prefix={k}"),
        new("GET /v1/changes", "read", "/v1/changes?live=false&key={k}"),
        new("GET /v1/cluster", "read", "/v1/cluster"),
        new("GET /v1/access", "read", "/v1/access"),
        new("GET /v1/time", "read", "/v1/time"),
        new("GET /v1/slow", "read", "/v1/slow", TakesPrefixes: false),
        new("GET /v1/events", "read", "/v1/events", TakesPrefixes: false),
        new("GET /metrics", "metrics", "/metrics"),
        new("GET /v1/activity", "read", "/v1/activity", TakesPrefixes: false),
        new("GET /v1/hot", "read", "/v1/hot?limit=100", TakesPrefixes: false),
        new("PUT /v1/kv/{key}", "write", "/v1/kv/{k}", "v"),
        new("DELETE /v1/kv/{key}", "write", "/v1/kv/{k}"),
        new("PATCH /v1/kv/{key}", "write", "/v1/kv/{k}?ttl=100"),
        new("POST /v1/kv/{key}", "write", "/v1/kv/{k}?add=1"),
        new("POST /{key}", "write", "/{k}", "v"),
        new("POST /", "write", "/", "key={k}&value=v", Form),
        new("POST /local/{key}", "write", "/local/{k}", "v"),
        new("POST /local", "write", "/local", "key={k}&value=v", Form),
        new("DELETE /local/{key}", "write", "/local/{k}"),
        new("DELETE /v1/kv", "write", "/v1/kv?prefix={k}"),
        new(
            "POST /v1/transaction",
            "write",
            "/v1/transaction",
            $$"""{"operations":[{"delete":"{{Inside}}"},{"put":"{k}/new","value":""}]}""",
            Json
        ),
        new(
            "POST /v1/transaction",
            "write",
            "/v1/transaction",
            $$"""{"conditions":[{"key":"{k}","exists":true}],"operations":[{"delete":"{{Inside}}"}]}""",
            Json,
            OnlyReadsKey: true
        ),
        new("POST /v1/cluster/backup", "admin", "/v1/cluster/backup"),
        new("POST /v1/cluster/backup/stored", "admin", "/v1/cluster/backup/stored"),
        new("POST /v1/cluster/step-down", "admin", "/v1/cluster/step-down?node=nobody"),
        new("POST /v1/cluster/maintenance", "admin", "/v1/cluster/maintenance?node=nobody&for=1"),
        new("POST /v1/cluster/force-election", "admin", "/v1/cluster/force-election?node=nobody"),
        new("GET /v1/cluster/configuration", "admin", "/v1/cluster/configuration"),
        new("POST /v1/cluster/configuration", "admin", "/v1/cluster/configuration", "{}", Json),
        new("GET /", null, "/", Headers: "Accept: text/html\r\n"),
        new("GET /ui/{key}", null, "/ui/"),
        new("GET /health/live", null, "/health/live"),
        new("GET /health/ready", null, "/health/ready"),
        new("GET /openapi/v1.json", null, "/openapi/v1.json"),
    ];

    /// <summary>The lines of the tokens file.</summary>
    public static string[] FileLines { get; } =
    [
        .. Tokens
            .Where(static token => token.Role is not null)
            .Select(static token =>
                TestConfiguration.Line(token.Text!, token.Role!, token.Text!)
                + (token.HasPrefix ? " " + Uri.EscapeDataString(Prefix) : "")
                + (token.HasRules ? $" read {Shared}" : "")
            ),
    ];

    /// <summary>Sends all requests with an access token. Returns the first problem, or null.</summary>
    /// <param name="token">The access token.</param>
    /// <param name="address">The address of the server.</param>
    /// <param name="port">Its port.</param>
    /// <param name="check">Checks method and target, status, headers and body. Returns the problem, or null.</param>
    public static async Task<string?> RunAsync(
        MatrixToken token,
        string address,
        int port,
        Func<string, int, string, string, string?>? check = null
    )
    {
        string before = await SeedAsync(address, port);
        string[] keys = token.HasRules ? [Inside, Readable, Before] : [Inside, Before, After];
        foreach (AccessCase testCase in Cases)
        {
            foreach (string key in testCase.NamesKey ? keys : [""])
            {
                string authorization = token.Text is null ? "" : $"Authorization: Bearer {token.Text}\r\n";
                var step = new VerbStep(
                    $"{testCase.Route.Split(' ')[0]} {testCase.Target}",
                    0,
                    Body: testCase.Body,
                    Headers: testCase.Headers + authorization
                );
                (int status, string headers, string body) = await VerbScenarios.SendAsync(step, key, address, port);
                bool isAllowed =
                    key == Inside || (key == Readable && (testCase.Role != "write" || testCase.OnlyReadsKey));
                int refusal = RefusalOf(token, testCase, isOutside: testCase.NamesKey && !isAllowed);
                bool hasWrongStatus = refusal != 0 ? status != refusal : status is 401 or 403 or 500 or 503;
                string? problem;
                if (hasWrongStatus)
                {
                    problem = $"status {status} instead of {refusal}";
                }
                else if (token.HasPrefix && body.Contains(Secret, StringComparison.Ordinal))
                {
                    problem = "the response shows another key";
                }
                else if (token.HasPrefix && refusal == 0 && !body.Contains(testCase.Shows, StringComparison.Ordinal))
                {
                    problem = $"the response lacks {testCase.Shows}";
                }
                else if (refusal != 0 && await ReadAsync(address, port) != before)
                {
                    problem = "the refused request changed something";
                }
                else
                {
                    problem = check?.Invoke(
                        $"{testCase.Route.Split(' ')[0]} {testCase.Target.Replace("{k}", key, StringComparison.Ordinal)}",
                        status,
                        headers,
                        body
                    );
                }

                if (problem is not null)
                {
                    return $"{testCase.Route} {testCase.Target} {testCase.Body} for {key} with {token}: {problem}\n{headers}\n\n{body}";
                }

                before = refusal == 0 && testCase.Role == "write" ? await SeedAsync(address, port) : before;
            }
        }

        return null;
    }

    /// <summary>Writes a key, which elects the masters of a new cluster. Returns the problem, or null.</summary>
    public static async Task<string?> TryWriteAsync(string address, int port)
    {
        (int status, _, string body) = await SendAsAdminAsync($"PUT /v1/kv/{Inside}", "first", address, port);
        return status is 201 or 204 ? null : $"{status} {body}";
    }

    // Returns 0 if the request is allowed.
    private static int RefusalOf(MatrixToken token, AccessCase testCase, bool isOutside)
    {
        string[] roles = ["metrics", "read", "write", "admin"];
        if (testCase.Role is null)
        {
            return 0;
        }

        if (token.Role is null)
        {
            return 401;
        }

        bool lacksRole = Array.IndexOf(roles, token.Role) < Array.IndexOf(roles, testCase.Role);
        bool isBarredByPrefix = token.HasPrefix && (isOutside || !testCase.TakesPrefixes);
        return lacksRole || isBarredByPrefix || (token.HasRules && testCase.SpansRules) ? 403 : 0;
    }

    // Stores one key inside of the prefix and two outside. Returns the state.
    private static async Task<string> SeedAsync(string address, int port)
    {
        await AsAdminAsync("DELETE /v1/kv?all=yes", null, address, port);
        foreach (string key in new[] { Inside, Before, After })
        {
            await AsAdminAsync($"PUT /v1/kv/{key}", "seed", address, port);
        }

        return await ReadAsync(address, port);
    }

    // Returns all keys with their versions, without the position of the log.
    private static async Task<string> ReadAsync(string address, int port) =>
        (await AsAdminAsync("GET /v1/kv?consistency=strong", null, address, port)).Split("\"next\"")[0];

    private static async Task<string> AsAdminAsync(string request, string? body, string address, int port)
    {
        (int status, _, string answer) = await SendAsAdminAsync(request, body, address, port);
        return status is 200 or 201 ? answer : throw new InvalidOperationException($"{request}: {status} {answer}");
    }

    private static Task<(int Status, string Headers, string Body)> SendAsAdminAsync(
        string request,
        string? body,
        string address,
        int port
    ) =>
        VerbScenarios.SendAsync(
            new VerbStep(request, 0, Body: body, Headers: $"Authorization: Bearer {Tokens[^1].Text}\r\n"),
            "",
            address,
            port
        );
}
