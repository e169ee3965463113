using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.HttpApi.Settings;
using Diststore.Server.Connections;
using Diststore.Server.Tests.HttpApi;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>Tokens, the audit log, TLS and browsers.</summary>
[Collection(nameof(TlsClients))] // the metrics of certificates are those of the whole process
public sealed class AccessTests
{
    private const int Served = 1030; // event ids of the log
    private const int Refused = 1031;

    private static readonly string[] Tokens =
    [
        TestConfiguration.Line("reader", "read", "r"),
        TestConfiguration.Line("shop", "write", "s") + " shop/",
        TestConfiguration.Line("root", "admin", "a"),
    ];

    [Fact]
    public async Task A_token_gives_its_role_and_its_prefix()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.Equal(
            ["-NOAUTH", "-NOAUTH", "-WRONGPASS", "-WRONGPASS"],
            await CodesAsync(client, "GET a", "HELLO 3", "AUTH x", "AUTH reader a")
        );
        Assert.Equal(["+OK", "+OK", "+OK"], await CodesAsync(client, "AUTH default a", "SET other 1", "SET shop/a 1"));
        Assert.Equal(
            ["+OK", "1", "-NOPERM", "-NOPERM"],
            await CodesAsync(client, "AUTH r", "GET other", "SET other 2", "FLUSHDB")
        );
        Assert.StartsWith(
            "%[server redis version 7.4.0 proto :3",
            await client.AskAsync("HELLO 3 AUTH shop s"),
            StringComparison.Ordinal
        );
        Assert.Equal(
            ["1", "-NOPERM", "-NOPERM", "-NOPERM", "[shop/a]", ":1", "-NOPERM"],
            await CodesAsync(
                client,
                "GET shop/a",
                "MGET shop/a other",
                "RENAME shop/a b",
                "COPY shop/a shop/b DB 1",
                "KEYS *",
                "DBSIZE",
                "FLUSHALL"
            )
        );
        Assert.Equal("[0 [shop/a]]", await client.AskAsync("SCAN 0"));
        Assert.Equal(
            ["+OK", "-NOPERM", "-EXECABORT", "+RESET", "-NOAUTH"],
            await CodesAsync(client, "MULTI", "DEL other", "EXEC", "RESET", "GET shop/a")
        );

        Assert.Contains(
            "token=- address=127.0.0.1 method=REDIS route=GET key=- outcome=NOAUTH",
            server.Log.AllOf(Refused)[0],
            StringComparison.Ordinal
        );
        Assert.Contains(
            "token=root address=127.0.0.1 method=REDIS route=SET key=shop/a outcome=OK",
            server.Log.AllOf(Served)
        );
        ProcessStats activity = server.Services.GetRequiredService<IRequestStats>().Read(withKeys: true);
        Assert.True(activity.Rates.Writes > 0);
        Assert.Contains(activity.Keys, static key => key.Key == "other");
    }

    [Fact]
    public async Task A_token_for_the_prefix_of_a_database_owns_all_its_keys()
    {
        string[] tokens = [TestConfiguration.Line("cache", "write", "c") + " redis/1/"];
        await using RedisTestServer server = await RedisTestServer.StartAsync(options => options.UseTokens(tokens));
        using Wire client = await server.ConnectAsync();

        Assert.Equal(
            ["+OK", "-NOPERM", "-NOPERM"],
            await CodesAsync(client, "AUTH c", "SET redis/1/a 1", "SET \u00ff 1")
        );
        Assert.Equal(["+OK", "-NOPERM", "+OK"], await CodesAsync(client, "SELECT 10", "SET \u00ff 1", "SELECT 1"));
        Assert.Equal(
            ["+OK", "[1 2 3 4]", ":4", "[ %/%FF \u00ff a]", "[%/%FF]", "[0 [ %/%FF \u00ff a]]", "+OK"],
            await client.SendAsync(
                "MSET a 1 \u00ff 2  3 %/%FF 4",
                "MGET a \u00ff  %/%FF",
                "DBSIZE",
                "KEYS *",
                "KEYS %/*",
                "SCAN 0",
                "FLUSHDB"
            )
        );
        Assert.Empty(await server.KeysAsync());
    }

    [Fact]
    public async Task Without_tokens_AUTH_gets_the_replies_of_a_Redis_without_a_password()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.StartsWith("-ERR AUTH <password> called", await client.AskAsync("AUTH x"), StringComparison.Ordinal);
        Assert.Equal(
            ["-WRONGPASS", "-WRONGPASS", "+OK", "%[server", "+PONG"],
            await CodesAsync(
                client,
                "AUTH app x",
                "HELLO 3 AUTH app x",
                "AUTH default x",
                "HELLO 3 AUTH default x",
                "PING"
            )
        );
    }

    [Fact]
    public async Task A_script_cannot_have_its_writes_logged_as_refused()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.Equal(
            ["+OK", "-NOPERM"],
            await CodesAsync(client, "AUTH s", "EVAL redis.call('set',KEYS[1],1)return{err='NOPERM'} 1 shop/a")
        );
        Assert.Contains(
            "token=shop address=127.0.0.1 method=REDIS route=EVAL key=shop/a outcome=ERR",
            server.Log.AllOf(Served)
        );
    }

    [Theory]
    [InlineData("EVAL", "AUTH s|EVAL redis.call('del','shop/a') 0")]
    [InlineData("EXEC", "AUTH s|MULTI|EVAL redis.call('del','shop/a') 0|EXEC")]
    public async Task The_audit_log_has_a_key_that_a_script_did_not_declare(string route, string commands)
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        await server.RunElsewhereAsync("SET shop/a 1");

        await client.SendAsync(commands.Split('|'));

        Assert.Contains(
            $"token=shop address=127.0.0.1 method=REDIS route={route} key=shop/a outcome=OK",
            server.Log.AllOf(Served)
        );
    }

    [Fact]
    public async Task A_token_limits_channels_broadcasts_and_scripts_too()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire reader = await server.ConnectAsync(),
            shop = await server.ConnectAsync(),
            root = await server.ConnectAsync();
        await Task.WhenAll(
            reader.AskAsync("HELLO 3 AUTH reader r"),
            shop.AskAsync("HELLO 3 AUTH shop s"),
            root.SendAsync("AUTH a", "SET first 1")
        );

        Assert.Equal(
            ["-NOPERM", "-NOPERM", ">[subscribe"],
            await CodesAsync(reader, "PUBLISH a 1", "EVAL return(1) 0", "SUBSCRIBE other")
        );
        Assert.Equal(
            ["-NOPERM", "-NOPERM", "-NOPERM", "-NOPERM", "-NOPERM", "[]", ":0", "+OK"],
            await CodesAsync(
                shop,
                "SUBSCRIBE other",
                "PSUBSCRIBE sho*",
                "PUBLISH other 1",
                "EVAL return(1) 1 other",
                "SCRIPT FLUSH",
                "PUBSUB CHANNELS",
                "PUBLISH shop/a 1",
                "CLIENT TRACKING ON BCAST"
            )
        );
        Assert.Equal(
            ["-NOPERM", "-NOPERM", "+OK", "-NOPERM", "-EXECABORT"],
            await CodesAsync(shop, "SSUBSCRIBE other", "SPUBLISH other 1", "MULTI", "PUBLISH other 1", "EXEC")
        );
        Assert.Contains(
            "only for channels",
            await shop.AskAsync("EVAL return(redis.call('publish','other',1)) 0"),
            StringComparison.Ordinal
        );
        await root.SendAsync("SET other 1", "SET shop/a 1");
        await Eventually.TrueAsync(async () =>
            await shop.ReadAsync() is var push
            && push != ">[invalidate _]"
            && (push == ">[invalidate [shop/a]]" ? true : throw new InvalidOperationException(push))
        );

        // With another access token, it would keep the channels of this one.
        await reader.WriteAsync(Wire.Encode("AUTH s"));
        await Eventually.TrueAsync(async () => await reader.ReadAsync() is null);
    }

    [Fact]
    public async Task Only_the_connections_of_a_revoked_token_are_closed()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire revoked = await server.ConnectAsync(),
            other = await server.ConnectAsync();
        await Task.WhenAll(revoked.AskAsync("AUTH s"), other.SendAsync("AUTH s", "AUTH r"));

        server.Configuration.Change(Tokens[0], Tokens[2]);

        Assert.Null(await revoked.ReadAsync());
        Assert.Equal("+PONG", await other.AskAsync("PING"));
    }

    [Theory]
    [InlineData(TokenRole.Metrics)]
    [InlineData(TokenRole.Admin + 1)] // of a later release
    public async Task Other_roles_cannot_log_in(TokenRole role)
    {
        await using RedisTestServer server = await StartAsync();
        ClusterConfiguration next = server.Configuration.Current.With(Tokens[0], Tokens[2]);
        next.Tokens[0] = next.Tokens[0] with { Role = role };
        server.Configuration.Adopt(next);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(
            ["-WRONGPASS", "-WRONGPASS", "-NOAUTH", "-NOAUTH", "+OK"],
            await CodesAsync(client, "AUTH r", "HELLO 3 AUTH reader r", "GET a", "INFO", "AUTH a")
        );
    }

    [Fact]
    public async Task A_client_waits_for_the_first_configuration_but_not_forever()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.UseTokens(),
            portTime: time
        );
        using Wire early = await server.ConnectAsync();
        Task<string?> refusal = early.ReadAsync();
        await time.AdvanceUntilAsync(() => Task.FromResult(refusal.IsCompleted));
        Assert.StartsWith("-LOADING", await refusal, StringComparison.Ordinal);

        var connections = server.Services.GetRequiredService<ConnectionLimit>();
        early.Dispose();
        await Eventually.TrueAsync(() => connections.OpenConnections.Length == 0);
        using Wire client = await server.ConnectAsync();
        await client.WriteAsync(Wire.Encode("AUTH a"));
        await Eventually.TrueAsync(() => connections.OpenConnections.Length > 0);
        server.Configuration.Change(Tokens);

        Assert.Equal("+OK", await client.ReadAsync());
    }

    [Fact]
    public async Task An_open_connection_follows_the_settings_for_scripts_and_flushes()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string sha = await client.AskAsync("SCRIPT LOAD return(1)");
        string[] commands = ["EVAL return(1) 0", "EVAL_RO return(1) 0", $"EVALSHA {sha} 0", "FLUSHALL"];
        Assert.Equal([":1", ":1", ":1", "-ERR"], await CodesAsync(client, commands));

        server.Configuration.Change("Redis:Scripts=false", "Redis:AllowFlush=true");
        Assert.Equal(["-NOPERM", "-NOPERM", "-NOPERM", "+OK"], await CodesAsync(client, commands));
        Assert.Equal(["+OK", "-NOPERM", "-EXECABORT"], await CodesAsync(client, "MULTI", commands[0], "EXEC"));

        server.Configuration.Change("Redis:Scripts=true", "Redis:AllowFlush=false");
        Assert.Equal([":1", ":1", ":1", "-ERR"], await CodesAsync(client, commands));
    }

    [Fact]
    public async Task Before_it_authenticates_a_client_cannot_send_much()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire stranger = await server.ConnectAsync(),
            known = await server.ConnectAsync();
        await stranger.WriteAsync("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\n");

        Assert.Equal("-ERR Protocol error: unauthenticated bulk length", await stranger.ReadAsync());
        Assert.Null(await stranger.ReadAsync());
        Assert.Equal(["+OK", "+OK"], await known.SendAsync("AUTH a", $"SET a {new string('x', 100_000)}"));
    }

    [Theory]
    [InlineData("POST / HTTP/1.1\r\nHost: localhost\r\n\r\n")]
    [InlineData("GET / HTTP/1.1\r\n\r\n")]
    [InlineData("*1\r\n$5\r\nHost:\r\n")]
    [InlineData("ECHO \"a\r\n")]
    public async Task The_request_of_a_browser_ends_the_connection_before_its_body(string start)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(allowsFlush: true);
        using Wire client = await server.ConnectAsync();
        await client.WriteAsync("SET 'a b' \"\\x41\\n\"\nGET \"a b\"\r\n");
        Assert.Equal(("+OK", "A\n"), (await client.ReadAsync(), await client.ReadAsync()));

        await client.WriteAsync($"{start}FLUSHALL\r\n");

        Assert.StartsWith("-ERR ", await client.ReadAsync(), StringComparison.Ordinal);
        Assert.Null(await client.ReadAsync());
        Assert.Single(await server.KeysAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_port_has_the_TLS_of_HTTPS(bool isStrict)
    {
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        using var folder = new CertificateFolder(authority);
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            certificates: folder.Open(checksPeers: isStrict),
            requiresTls: isStrict
        );
        using X509Certificate2 own = CertificateFolder.WithKey(CertificateFolder.Issue(authority));
        using X509Certificate2 expected = X509Certificate2.CreateFromPem(File.ReadAllText(folder.Certificate.Path));
        using Wire plain = await server.ConnectAsync();

        Assert.StartsWith(
            isStrict ? "-ERR this port requires TLS" : "+PONG",
            await plain.AskAsync("PING"),
            StringComparison.Ordinal
        );
        Assert.Equal("+PONG", await PingAsync([own]));
        Assert.Equal(isStrict ? null : "+PONG", await PingAsync([]));

        async Task<string?> PingAsync(X509CertificateCollection certificates)
        {
            using Wire client = await server.ConnectAsync();
            try
            {
                await client.BeginTlsAsync(
                    new SslClientAuthenticationOptions
                    {
                        TargetHost = "localhost",
                        ClientCertificates = certificates,
                        RemoteCertificateValidationCallback = (_, certificate, _, _) => expected.Equals(certificate),
                    }
                );
                return await client.AskAsync("PING");
            }
            catch (IOException)
            {
                return null;
            }
        }
    }

    [Fact]
    public async Task A_host_without_the_HTTP_API_checks_tokens_and_serves_a_replaced_certificate()
    {
        var time = new TestTime();
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        using var folder = new CertificateFolder(authority);
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.UseTokens(Tokens),
            certificates: folder.Open(time: time),
            requiresTls: true,
            portTime: time
        );
        Assert.Null(server.Services.GetService<HttpApiOptions>());

        IssuedCertificate next = CertificateFolder.Issue(authority);
        folder.Replace(next);
        time.AdvanceSeconds(2);

        using X509Certificate2 expected = CertificateFolder.WithKey(next);
        using Wire client = await server.ConnectAsync();
        await client.BeginTlsAsync(
            new SslClientAuthenticationOptions
            {
                TargetHost = "localhost",
                RemoteCertificateValidationCallback = (_, certificate, _, _) => expected.Equals(certificate),
            }
        );
        Assert.Equal(["-NOAUTH", "+OK", "+OK", "v"], await CodesAsync(client, "GET k", "AUTH a", "SET k v", "GET k"));
    }

    [Fact]
    public async Task TLS_ends_with_close_notify()
    {
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        using var folder = new CertificateFolder(authority);
        await using RedisTestServer server = await RedisTestServer.StartAsync(certificates: folder.Open());

        Assert.Equal(TlsRecords.Alert, await TlsRecords.LastTypeAsync(server.Port, folder, Wire.Encode("QUIT")));
    }

    private static async Task<IEnumerable<string>> CodesAsync(Wire client, params string[] commands) =>
        (await client.SendAsync(commands)).Select(static reply => reply.Split(' ')[0]);

    private static Task<RedisTestServer> StartAsync() =>
        RedisTestServer.StartAsync(options =>
        {
            options.UseTokens(Tokens);
            options.AuditsWrites = true;
        });
}
