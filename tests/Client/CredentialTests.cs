using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography.X509Certificates;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Diststore.Client.Tests;

/// <summary>The token and the certificate files change while a program runs.</summary>
public sealed class CredentialTests : IDisposable
{
    private readonly TempDirectory _folder = new();
    private readonly TestTime _time = new();
    private readonly TrialAuthority _former = CertificateFolder.NewAuthority();
    private readonly TrialAuthority _next = CertificateFolder.NewAuthority();

    public void Dispose()
    {
        _folder.Dispose();
        _former.Dispose();
        _next.Dispose();
    }

    [Theory]
    [InlineData("new", "Bearer new")]
    [InlineData(null, "Bearer old")] // the file is being rewritten
    public async Task A_service_follows_the_token_of_its_own_section(string? changed, string sent)
    {
        Script script = new Script().Answers(200);
        using var configuration = new ConfigurationManager();
        configuration.AddInMemoryCollection([new("A:Token", "old"), new("B:Token", "other")]);
        var services = new ServiceCollection();
        services
            .AddDiststoreClient(options => options.AddAddresses("http://a:1").CreateHandler = () => script)
            .Bind(configuration.GetSection("A"));
        services
            .AddKeyedDiststoreClient("b", static options => options.AddAddresses("http://b:1"))
            .Bind(configuration.GetSection("B"));
        await using ServiceProvider provider = services.BuildServiceProvider();
        var client = provider.GetRequiredService<DiststoreClient>();

        configuration["A:Token"] = changed;
        ((IConfigurationRoot)configuration).Reload();
        await client.GetAsync("k");

        Assert.Equal(sent, script.Only.Header("Authorization"));
    }

    [Theory]
    [InlineData("http://a:1 http://b:1", "Bearer new")]
    [InlineData("http://b:1", "Bearer old")]
    public async Task A_server_never_gets_the_token_for_other_addresses(string addresses, string sent)
    {
        Script script = new Script().Answers(200);
        var options = new DiststoreClientOptions { Token = "old", CreateHandler = () => script };
        using var client = new DiststoreClient(options.AddAddresses("http://a:1"));

        client.UseCredentialsOf(new DiststoreClientOptions { Token = "new" }.AddAddresses(addresses.Split(' ')));
        await client.GetAsync("k");

        Assert.Equal(sent, script.Only.Header("Authorization"));
    }

    [Fact]
    public async Task A_write_keeps_its_token_for_its_retries()
    {
        var script = new Script();
        using DiststoreClient client = script.Client(static options => options.Token = "old");
        script
            .Then(
                (_, _) =>
                {
                    client.UseCredentialsOf(new DiststoreClientOptions { Token = "new" });
                    throw new HttpRequestException(HttpRequestError.ResponseEnded, "lost");
                }
            )
            .Answers(204, "", ("ETag", "\"1-1\""));

        await client.DeleteAsync("k");

        Assert.Equal(["Bearer old", "Bearer old"], script.Sent.Select(static sent => sent.Header("Authorization")));
    }

    [Theory]
    [InlineData(true, null, "new", "Bearer new")]
    [InlineData(false, null, "new", "Bearer new")]
    [InlineData(true, "code", "new", "Bearer code")]
    [InlineData(true, null, "not valid", "Bearer old")]
    [InlineData(true, null, "new", "Bearer old", "http://another-cluster:1")]
    public async Task Live_configuration_follows_the_token_of_earlier_sources(
        bool isManager,
        string? inCode,
        string changed,
        string sent,
        string? changedAddress = null
    )
    {
        var script = new Script();
        var watching = new TaskCompletionSource();
        var revoked = new TaskCompletionSource();
        var reconnected = new TaskCompletionSource();
        script
            .Answers(200, """{"id":"1","keys":[]}""", ("Content-Type", "application/json"))
            .Then(
                async (_, _) =>
                {
                    watching.SetResult();
                    await revoked.Task;
                    throw new HttpRequestException(HttpRequestError.ResponseEnded, "revoked");
                }
            )
            .Hangs(reconnected);
        var settings = new Settings();
        settings.Change("old");
        IConfigurationBuilder builder = isManager ? new ConfigurationManager() : new ConfigurationBuilder();
        builder
            .Add(settings)
            .AddDiststore("c/", options =>
            {
                options.Client.AddAddresses("http://a:1").CreateHandler = () => script;
                options.Client.Token = inCode ?? options.Client.Token;
                options.Client.AttemptTimeout = Eventually.Timeout;
                options.Client.Timeout = Eventually.Timeout;
                options.StartTimeout = Eventually.Timeout;
                options.OnError = static _ => { };
            })
            .AddInMemoryCollection([new("Diststore:Token", "later")]);
        using var configuration = (IDisposable)builder.Build();
        await watching.Task.WaitAsync(Eventually.Timeout);

        settings.Set("Diststore:Addresses:0", changedAddress);
        settings.Change(changed);
        revoked.SetResult();
        await reconnected.Task.WaitAsync(Eventually.Timeout);

        Assert.Equal(sent, script.Sent.Last().Header("Authorization"));
    }

    [Theory, Trait("Category", "long")]
    [InlineData("content")]
    [InlineData("link")]
    [InlineData("option")]
    public async Task The_client_trusts_the_CAs_that_its_file_has_now(string change)
    {
        Assert.SkipWhen(change == "link" && OperatingSystem.IsWindows(), "links need a privilege");
        await using WebApplication formerServer = await StartServerAsync(_former);
        await using WebApplication nextServer = await StartServerAsync(_next);
        string file = Write("ca.pem", _former.Own.Certificate);
        string path = change == "link" ? File.CreateSymbolicLink(_folder["link"], file).FullName : file;
        using DiststoreClient ofFormer = CreateClient(formerServer, options => options.CaFile = path);
        using DiststoreClient ofNext = CreateClient(nextServer, options => options.CaFile = path);
        Assert.Null(await SendAsync(ofFormer));
        Assert.True((await SendAsync(ofNext))?.IsTlsRefusal);

        string changed = Write(change == "option" ? "next.pem" : "ca.pem", _next.Own.Certificate);
        if (change == "option")
        {
            ofFormer.UseCredentialsOf(new DiststoreClientOptions { CaFile = changed });
            ofNext.UseCredentialsOf(new DiststoreClientOptions { CaFile = changed });
        }

        Assert.Null(await SendAsync(ofNext));
        Assert.True((await SendAsync(ofFormer))?.IsTlsRefusal);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_missing_or_half_written_file_leaves_the_previous_CAs()
    {
        await using WebApplication server = await StartServerAsync(_former);
        string path = Write("ca.pem", _former.Own.Certificate);
        var errors = new ConcurrentQueue<Exception>();
        using DiststoreClient client = CreateClient(server, options =>
        {
            options.CaFile = path;
            options.OnUnusableFiles = errors.Enqueue;
        });

        File.Delete(path);
        _time.AdvanceSeconds(1);
        Assert.Null(await SendAsync(client));
        Write("ca.pem", _former.Own.Certificate[..100]);
        for (int i = 0; i < 2; i++)
        {
            _time.AdvanceSeconds(1);
            Assert.Null(await SendAsync(client));
        }

        Assert.Equal(2, errors.Count);
    }

    [Fact, Trait("Category", "long")]
    public async Task The_client_shows_its_renewed_certificate_and_a_running_response_continues()
    {
        var end = new TaskCompletionSource();
        await using WebApplication server = await StartServerAsync(_former, end.Task);
        using DiststoreClient client = CreateClient(server, options =>
        {
            options.CaFile = Write("ca.pem", _former.Own.Certificate);
            options.CertificateFile = WriteCertificate("first");
        });
        await using OpenedEntry running = (await client.OpenReadAsync("slow"))!;

        foreach (string name in (string[])["second", "third"])
        {
            WriteCertificate(name);
            Assert.Equal($"CN={name}", (await client.GetAsync("k"))!.GetText());
        }

        end.SetResult();
        using var reader = new StreamReader(running.Content);
        Assert.Equal("CN=first", await reader.ReadToEndAsync());

        string WriteCertificate(string name)
        {
            DateTimeOffset now = DateTimeOffset.UtcNow;
            IssuedCertificate issued = _former.Issue(name, ["client"], now.AddDays(-1), now.AddDays(1));
            return Write("client.pem", $"{issued.Certificate}\n{issued.Key}");
        }
    }

    // Responds with the subject of the client's certificate. For the key "slow", the body waits for a task.
    private static async Task<WebApplication> StartServerAsync(TrialAuthority authority, Task? slowBody = null)
    {
        X509Certificate2 certificate = CertificateFolder.WithKey(CertificateFolder.Issue(authority));
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        var tls = new HttpsConnectionAdapterOptions
        {
            ServerCertificate = certificate,
            ClientCertificateMode = ClientCertificateMode.AllowCertificate,
            HandshakeTimeout = Eventually.Timeout,
        };
        tls.AllowAnyClientCertificate();
        builder.WebHost.UseKestrelHttpsConfiguration();
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0, port => port.UseHttps(tls)));
        WebApplication server = builder.Build();
        server.Run(async context =>
        {
            string subject = context.Connection.ClientCertificate?.Subject ?? "";
            context.Response.Headers["Diststore-Node"] = "n1";
            context.Response.ContentLength = subject.Length;
            if (context.Request.Path == "/v1/kv/slow")
            {
                await context.Response.Body.FlushAsync();
                await slowBody!.WaitAsync(context.RequestAborted);
            }

            await context.Response.WriteAsync(subject);
        });
        await server.StartAsync();
        return server;
    }

    // Reads a key. Returns the failure of the first attempt, or null.
    private static async Task<Failure?> SendAsync(DiststoreClient client)
    {
        try
        {
            await client.GetAsync("k");
            return null;
        }
        catch (DiststoreUnavailableException e)
        {
            return e.Failure;
        }
    }

    private DiststoreClient CreateClient(WebApplication server, Action<DiststoreClientOptions> configure)
    {
        // The delay of a retry is longer than the call, so each call has one attempt.
        var options = new DiststoreClientOptions
        {
            TimeProvider = _time,
            ConnectTimeout = Eventually.Timeout,
            FirstRetryDelay = TimeSpan.FromMinutes(5),
            MaxRetryDelay = TimeSpan.FromMinutes(5),
            RandomSource = static () => 0.9,
        };
        configure(options);
        return new DiststoreClient(options.AddAddresses(server.Urls.Single()));
    }

    // Moves the clock, so that the client's next check is due, and each version of the file has a later time.
    private string Write(string name, string content)
    {
        File.WriteAllText(_folder[name], content);
        _time.Advance(TimeSpan.FromSeconds(2));
        File.SetLastWriteTimeUtc(_folder[name], _time.GetUtcNow().UtcDateTime);
        return _folder[name];
    }

    /// <summary>A source that reports its changes, like <c>appsettings.json</c>.</summary>
    private sealed class Settings : ConfigurationProvider, IConfigurationSource
    {
        public IConfigurationProvider Build(IConfigurationBuilder builder) => this;

        public void Change(string token)
        {
            Set("Diststore:Token", token);
            OnReload();
        }
    }
}
