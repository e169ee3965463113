using System.Collections.Frozen;
using System.IO.Compression;
using System.Net.Mime;
using System.Security.Cryptography;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace Diststore.Http.Endpoints;

/// <summary>The page at <c>/ui/</c>. Its files are in this assembly and hold nothing secret, so they need no token.</summary>
internal static class PageRoutes
{
    private const string Root = "/ui/";
    private const string ResourcePrefix = "page/";

    private const string Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; "
        + "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

    private static readonly FrozenDictionary<string, PageFile> Files = typeof(PageRoutes).Assembly.GetManifestResourceNames()
        .Where(static name => name.StartsWith(ResourcePrefix, StringComparison.Ordinal))
        .Select(PageFile.Read)
        .ToFrozenDictionary(static file => file.Path);

    /// <summary>Sends a file of the page. The path <c>/ui</c> leads to <c>/ui/</c>, which the page's links need.</summary>
    public static Task InvokeAsync(HttpContext context, RequestTarget target) =>
        target.Path.Length < Root.Length ? RedirectAsync(context)
        : Files.TryGetValue(new string(target.Path[Root.Length..]), out PageFile? file) ? SendAsync(context, file)
        : Problems.WriteAsync(context, ApiProblem.NoRoute with { Detail = "the page has no such file" });

    /// <summary>Leads a browser from <c>/</c> to the page. Other clients get 404.</summary>
    public static Task RedirectBrowserAsync(HttpContext context, RequestTarget target) =>
        context.Request.Headers.Accept.ToString().Contains(MediaTypeNames.Text.Html, StringComparison.OrdinalIgnoreCase)
            ? RedirectAsync(context)
            : Problems.WriteAsync(context, ApiProblem.NoRoute with { Detail = "the page for browsers is at /ui/; /openapi/v1.json lists all routes" });

    private static Task RedirectAsync(HttpContext context)
    {
        context.Response.StatusCode = StatusCodes.Status302Found;
        context.Response.Headers.Location = Root;
        return Task.CompletedTask;
    }

    private static async Task SendAsync(HttpContext context, PageFile file)
    {
        IHeaderDictionary headers = context.Response.Headers;
        headers.CacheControl = "no-cache";
        headers.Vary = HeaderNames.AcceptEncoding;
        headers.ETag = file.ETag;
        if (file.Path.Length == 0)
        {
            headers.ContentSecurityPolicy = Policy;
            headers["Referrer-Policy"] = "no-referrer";
        }

        if (context.Request.Headers.IfNoneMatch.ToString().Contains(file.ETag, StringComparison.Ordinal))
        {
            context.Response.StatusCode = StatusCodes.Status304NotModified;
            return;
        }

        headers.ContentType = file.ContentType;
        headers[KnownHeaders.ResourcePolicy] = KnownHeaders.SameOrigin;
        bool isCompressed = context.Request.Headers.AcceptEncoding.ToString().Contains("gzip", StringComparison.OrdinalIgnoreCase);
        if (isCompressed)
        {
            headers.ContentEncoding = "gzip";
        }

        await ResponseWriter.SendAsync(context, isCompressed ? file.Compressed : file.Content, isFree: true);
    }

    // A file as it is sent. The empty path is the page itself.
    private sealed record PageFile(string Path, StringValues ContentType, string ETag, byte[] Content, byte[] Compressed)
    {
        public static PageFile Read(string resource)
        {
            using Stream stream = typeof(PageRoutes).Assembly.GetManifestResourceStream(resource)!;
            var content = new MemoryStream();
            stream.CopyTo(content);
            var compressed = new MemoryStream();
            using (var gzip = new GZipStream(compressed, CompressionLevel.SmallestSize))
            {
                gzip.Write(content.GetBuffer().AsSpan(0, (int)content.Length));
            }

            string name = resource[ResourcePrefix.Length..];
            string type = System.IO.Path.GetExtension(name) switch
            {
                ".html" => "text/html; charset=utf-8",
                ".js" => "text/javascript; charset=utf-8",
                ".css" => "text/css; charset=utf-8",
                _ => "image/svg+xml",
            };
            byte[] bytes = content.ToArray();
            string hash = Convert.ToHexStringLower(SHA256.HashData(bytes).AsSpan(0, 8));
            return new PageFile(name == "index.html" ? "" : name, type, $"\"{hash}\"", bytes, compressed.ToArray());
        }
    }
}
