using System.Net.Mime;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.StaticFiles;
using Microsoft.Extensions.FileProviders;

namespace Diststore.HttpApi.Dashboard;

/// <summary>
/// The dashboard at <c>/ui/</c>. Its files are in this assembly and hold nothing secret, so a request for them needs no
/// access token.
/// </summary>
internal static class DashboardRoutes
{
    private const string Root = "/ui";
    private const string ContentSecurityPolicy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; "
        + "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

    /// <summary>Returns a handler that sends the files of the dashboard.</summary>
    public static RequestDelegate CreateFileServer(IEndpointRouteBuilder routes)
    {
        var options = new FileServerOptions
        {
            RequestPath = Root,
            FileProvider = new EmbeddedFileProvider(typeof(DashboardRoutes).Assembly, baseNamespace: "dashboard"),
        };
        options.StaticFileOptions.OnPrepareResponse = SetHeaders;

        IApplicationBuilder files = routes.CreateApplicationBuilder();
        files.Use(PrepareRequestAsync);
        files.UseFileServer(options);
        files.Run(static context => NotFoundAsync(context, "the dashboard has no such file"));
        return files.Build();
    }

    /// <summary>Redirects a browser from <c>/</c> to the dashboard. Other clients get 404.</summary>
    public static Task RedirectBrowserAsync(HttpContext context)
    {
        if (IsFromBrowser(context.Request))
        {
            return RedirectAsync(context);
        }

        return NotFoundAsync(context, "the dashboard for browsers is at /ui/; /openapi/v1.json lists all routes");
    }

    /// <summary>Returns whether a request reads, and asks for a web page.</summary>
    public static bool IsFromBrowser(HttpRequest request) =>
        request.IsRead()
        && request.Headers.Accept.ToString().Contains(MediaTypeNames.Text.Html, StringComparison.OrdinalIgnoreCase);

    private static Task PrepareRequestAsync(HttpContext context, RequestDelegate next)
    {
        // The relative links of the dashboard work only under "/ui/", with the final slash. ASP.NET's file server can
        // redirect "/ui" too, but it uses an absolute URL, whose host and scheme are wrong behind a proxy.
        if (context.Request.Path == Root)
        {
            return RedirectAsync(context);
        }

        // The file server ignores a request that has an endpoint.
        context.SetEndpoint(null);
        return next(context);
    }

    private static Task RedirectAsync(HttpContext context)
    {
        // The URL is relative to "/" or "/ui", because a proxy may serve them below a path.
        context.Response.Redirect("ui/");
        return Task.CompletedTask;
    }

    private static Task NotFoundAsync(HttpContext context, string detail) =>
        Problems.WriteAsync(context, ApiProblem.NoRoute with { Detail = detail });

    private static void SetHeaders(StaticFileResponseContext file)
    {
        IHeaderDictionary headers = file.Context.Response.Headers;
        headers.CacheControl = "no-cache";
        headers.ContentSecurityPolicy = ContentSecurityPolicy;
        headers.XContentTypeOptions = KnownHeaders.NoSniff;
        headers["Referrer-Policy"] = "no-referrer";
        headers[KnownHeaders.ResourcePolicy] = KnownHeaders.SameOrigin;
    }
}
