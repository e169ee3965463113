using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Responses;

namespace Diststore.HttpApi.Requests;

/// <summary>The body of <c>POST /v1/read</c>.</summary>
internal sealed class MultiGetBody
{
    public KeyArray? Keys { get; init; }

    /// <summary>Converts a body to the keys that it asks for.</summary>
    public static bool TryRead(
        ReadOnlySpan<byte> body,
        [NotNullWhen(true)] out string[]? keys,
        [NotNullWhen(false)] out ApiProblem? error
    )
    {
        keys = null;
        if (!JsonBody.TryParse(body, out MultiGetBody? request, out error))
        {
            return false;
        }

        if (request.Keys is null)
        {
            error = ApiProblem.BadRequest("the body: the member \"keys\" is missing");
            return false;
        }

        keys = [.. request.Keys];
        return true;
    }
}

/// <summary>Keys to read.</summary>
internal sealed class KeyArray() : BoundedArray<string>(MultiGetRequest.MaxKeys)
{
    protected override string? Problem(string item) => KeyRules.FindError(item);
}
