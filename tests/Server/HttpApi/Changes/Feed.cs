using System.Net;
using System.Text.Json;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Changes;

/// <summary>Reads <c>GET /v1/changes</c> as clients do.</summary>
internal static class Feed
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    public static async Task<HttpResponseMessage> OpenAsync(
        TestServer server,
        string target,
        params (string Name, string Value)[] headers
    )
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, target);
        foreach ((string name, string value) in headers)
        {
            request.Headers.Add(name, value);
        }

        HttpResponseMessage answer = await server
            .Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead)
            .WaitAsync(Deadline);
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        return answer;
    }

    /// <summary>Returns all lines of a stream that is not live, except heartbeats.</summary>
    public static async Task<JsonElement[]> LinesAsync(TestServer server, string target)
    {
        using HttpResponseMessage answer = await OpenAsync(server, target);
        string text = await answer.Content.ReadAsStringAsync().WaitAsync(Deadline);
        return
        [
            .. text.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(static line => JsonDocument.Parse(line).RootElement)
                .Where(static line => line.EnumerateObject().Any(static member => member.Name != "id")),
        ];
    }

    public static async Task<(string? Id, string? Type, string? Key)> EventAsync(StreamReader reader)
    {
        string? id,
            type;
        do
        {
            id = await LineAsync(reader, static line => line.StartsWith("id: ", StringComparison.Ordinal));
            type = await LineAsync(reader, static _ => true);
        } while (type?.Length == 0); // a heartbeat has only an id

        string? data = await LineAsync(reader, static _ => true);
        Assert.Equal("", await LineAsync(reader, static _ => true));
        JsonElement change = JsonDocument.Parse(data!["data: ".Length..]).RootElement;
        Assert.Equal(id!["id: ".Length..], change.GetProperty("id").GetString());
        return (id["id: ".Length..], type!["event: ".Length..], change.GetProperty("key").GetString());
    }

    public static async Task<string?> LineAsync(StreamReader reader, Func<string, bool> isWanted)
    {
        while (await reader.ReadLineAsync().WaitAsync(Deadline) is { } line)
        {
            if (isWanted(line))
            {
                return line;
            }
        }

        return null;
    }
}
