using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Routing;

/// <summary>
/// Case-sensitive tests of the request method (RFC 9110, section 9.1). <see cref="HttpMethods"/> ignores upper and
/// lower case, but Kestrel does not. If a handler took a lowercase <c>head</c> for HEAD and sent no body, Kestrel would
/// still expect a body.
/// </summary>
internal static class RequestMethods
{
    public static bool IsRead(this HttpRequest request) => request.Method is "GET" or "HEAD";

    public static bool IsGet(this HttpRequest request) => request.Method is "GET";

    public static bool IsHead(this HttpRequest request) => request.Method is "HEAD";

    public static bool IsPut(this HttpRequest request) => request.Method is "PUT";
}
