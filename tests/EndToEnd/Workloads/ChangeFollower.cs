using System.Globalization;
using System.Text;
using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>The nodes that clients may use. A test removes nodes before it kills them. Thread-safe.</summary>
internal sealed class UpNodes(SiloProcess[] up)
{
    private volatile SiloProcess[] _up = up;

    public SiloProcess[] Up
    {
        get => _up;
        set => _up = value;
    }
}

/// <summary>
/// A client that mirrors all keys with <c>GET /v1/changes</c>. It rotates through the nodes and resumes at the last id
/// that it saw.
/// </summary>
internal sealed class ChangeFollower(UpNodes nodes)
{
    private readonly Dictionary<string, string?> _state = new(StringComparer.Ordinal);
    private (long Epoch, long Sequence) _last; // the last version seen
    private string _since = "0"; // the resume token
    private int _next;

    /// <summary>Follows changes until cancelled. If a node does not answer, tries the next one.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            try
            {
                SiloProcess[] up = nodes.Up;
                await ReadAsync(up[_next++ % up.Length].Http);
            }
            catch (Exception e) when (e is HttpRequestException or TaskCanceledException or IOException)
            {
                // The node was killed. The next read resumes at the last id.
            }
        }
    }

    /// <summary>Reads the changes so far.</summary>
    public Task CatchUpAsync(HttpCalls http) =>
        Eventually.TrueAsync(async () => await ReadAsync(http) == 200 ? null : "no response", Eventually.Timeout);

    /// <summary>Checks that the mirrored keys are exactly those that the masters list.</summary>
    public async Task CheckAsync(HttpCalls http, string at)
    {
        Dictionary<string, string?> alive = _state
            .Where(static pair => pair.Value is not null)
            .ToDictionary(StringComparer.Ordinal);
        Dictionary<string, string?> listed = (await ListAsync(http, at)).Keys;
        string[] differ =
        [
            .. alive
                .Keys.Union(listed.Keys)
                .Where(key => alive.GetValueOrDefault(key) != listed.GetValueOrDefault(key)),
        ];
        Assert.True(
            differ.Length == 0,
            $"the follower and the masters differ in {differ.Length} keys, {differ.FirstOrDefault()} among them; {at}"
        );
    }

    /// <summary>Starts from a listing and resumes at its id.</summary>
    public async Task BeginWithListingAsync(HttpCalls http, string at)
    {
        (Dictionary<string, string?> keys, string id) = await ListAsync(http, at);
        (_since, _last) = (id, Parse(id));
        foreach ((string key, string? version) in keys)
        {
            _state[key] = version;
        }
    }

    /// <summary>Returns all keys with their versions, and the id of the first page, where a watch can start.</summary>
    public static async Task<(Dictionary<string, string?> Keys, string Id)> ListAsync(HttpCalls http, string at)
    {
        var keys = new Dictionary<string, string?>(StringComparer.Ordinal);
        string? after = null,
            id = null;
        do
        {
            string target = $"/v1/kv?limit=1000{(after is null ? "" : $"&after={Uri.EscapeDataString(after)}")}";
            Answer page = await HttpCalls.UntilKnownAsync(() => http.FetchAsync(target), () => at);
            Assert.True(page.Status == 200, $"{page}; {at}");
            JsonElement json = JsonDocument.Parse(page.Body).RootElement;
            foreach (JsonElement key in json.GetProperty("keys").EnumerateArray())
            {
                keys[key.GetProperty("key").GetString()!] = key.GetProperty("version").GetString();
            }

            id ??= json.GetProperty("id").GetString();
            after = json.GetProperty("next").GetString();
        } while (after is not null);
        return (keys, id!);
    }

    private async Task<int> ReadAsync(HttpCalls http)
    {
        Answer answer = await http.FetchAsync($"/v1/changes?since={_since}&live=false");
        Assert.True(answer.Status is 200 or 503, $"/v1/changes?since={_since}: {answer}");
        if (answer.Status == 200)
        {
            foreach (
                string line in Encoding.UTF8.GetString(answer.Body).Split('\n', StringSplitOptions.RemoveEmptyEntries)
            )
            {
                Apply(JsonDocument.Parse(line).RootElement);
            }
        }

        return answer.Status;
    }

    private void Apply(JsonElement change)
    {
        if (!change.TryGetProperty("key", out _))
        {
            // This line only reports progress.
            _since = change.GetProperty("id").GetString()!;
            return;
        }

        string text = change.GetProperty("version").GetString()!;
        (long, long) version = Parse(text);
        Assert.True(version.CompareTo(_last) > 0, $"the change {text} came after {_last}");
        (_since, _last) = (change.GetProperty("id").GetString()!, version);
        _state[change.GetProperty("key").GetString()!] = change.GetProperty("deleted").GetBoolean() ? null : text;
    }

    /// <summary>Parses a version. Results compare as versions do.</summary>
    public static (long Epoch, long Sequence) Parse(string version)
    {
        string[] parts = version.Split('-');
        return (long.Parse(parts[0], CultureInfo.InvariantCulture), long.Parse(parts[1], CultureInfo.InvariantCulture));
    }
}
