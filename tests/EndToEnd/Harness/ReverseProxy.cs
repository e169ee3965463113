using System.Net;
using System.Security.Cryptography.X509Certificates;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Ends TLS on loopback, and serves a node below a path. Like nginx, it replaces the host.</summary>
internal sealed class ReverseProxy : IAsyncDisposable
{
    private const string Path = "/store";

    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false });
    private readonly X509Certificate2 _certificate = CreateCertificate();
    private readonly WebApplication _app;

    private ReverseProxy(string node)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrel(kestrel =>
            kestrel.Listen(IPAddress.Loopback, 0, listen => listen.UseHttps(_certificate))
        );
        _app = builder.Build();
        _app.Run(context => ForwardAsync(context, node));
    }

    /// <summary>The address of the node at the proxy, without a slash at the end.</summary>
    public string Url => _app.Urls.Single() + Path;

    /// <summary>Starts a proxy for the node at a URL.</summary>
    public static async Task<ReverseProxy> StartAsync(string node)
    {
        var proxy = new ReverseProxy(node);
        await proxy._app.StartAsync();
        return proxy;
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        _client.Dispose();
        _certificate.Dispose();
    }

    private static X509Certificate2 CreateCertificate()
    {
        DateTimeOffset now = TimeProvider.System.GetUtcNow();
        using var authority = TrialAuthority.Create("proxies", now.AddDays(-1), now.AddDays(1));
        IssuedCertificate issued = authority.Issue("proxy", ["127.0.0.1"], now.AddHours(-1), now.AddHours(1));
        return X509Certificate2.CreateFromPem(issued.Certificate, issued.Key);
    }

    private async Task ForwardAsync(HttpContext context, string node)
    {
        string target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget[Path.Length..];
        using var request = new HttpRequestMessage(new HttpMethod(context.Request.Method), node + target);
        if (context.Request.ContentLength is not null)
        {
            request.Content = new StreamContent(context.Request.Body);
        }

        foreach (var (name, values) in context.Request.Headers.Where(static header => header.Key != "Host"))
        {
            if (!request.Headers.TryAddWithoutValidation(name, values.ToString()))
            {
                request.Content?.Headers.TryAddWithoutValidation(name, values.ToString());
            }
        }

        using HttpResponseMessage response = await _client.SendAsync(
            request,
            HttpCompletionOption.ResponseHeadersRead,
            context.RequestAborted
        );
        context.Response.StatusCode = (int)response.StatusCode;
        foreach (var (name, values) in response.Headers.NonValidated.Concat(response.Content.Headers.NonValidated))
        {
            context.Response.Headers[name] = values.ToString();
        }

        context.Response.Headers.Remove("Transfer-Encoding");
        await response.Content.CopyToAsync(context.Response.Body, context.RequestAborted);
    }
}
