using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Responses;

/// <summary>The feature of a request whose response has broken off after its status was sent.</summary>
/// <param name="Status">The status that the response would have had, if the failure had come earlier.</param>
internal sealed record BrokenResponse(int Status)
{
    public static BrokenResponse ClientLeft { get; } = new(StatusCodes.Status499ClientClosedRequest);
}
