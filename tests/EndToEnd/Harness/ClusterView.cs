using System.Text.Json;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>The parts of <c>GET /v1/cluster</c> that the tests need.</summary>
/// <param name="Epoch">The view's epoch; 0 before the first election.</param>
/// <param name="Primary">The primary's name, or <see langword="null"/>.</param>
/// <param name="Secondary">The secondary's name, or <see langword="null"/>.</param>
/// <param name="Nodes">The number of keys of each live node, by name.</param>
/// <param name="Roles">The role that each live node reports, by name.</param>
internal sealed record ClusterView(
    long Epoch,
    string? Primary,
    string? Secondary,
    IReadOnlyDictionary<string, long> Nodes,
    IReadOnlyDictionary<string, string> Roles
)
{
    /// <summary>The witness's name, or <see langword="null"/>.</summary>
    public string? Witness { get; init; }

    /// <summary>The name of the master for which the witness keeps the writes, or <see langword="null"/>.</summary>
    public string? FormerMaster { get; init; }

    /// <summary>Both masters if both are in sync, otherwise empty.</summary>
    public IReadOnlyList<string> Masters => Primary is not null && Secondary is not null ? [Primary, Secondary] : [];

    /// <summary>
    /// True if both masters also report their roles themselves. A master that restarts reports another role while the
    /// old view still names it.
    /// </summary>
    public bool HasTwoMasters =>
        Masters.Count == 2
        && Roles.GetValueOrDefault(Primary!) == "primary"
        && Roles.GetValueOrDefault(Secondary!) == "secondary";

    /// <summary>Parses the response.</summary>
    public static ClusterView Parse(JsonElement json)
    {
        Dictionary<string, long> nodes = json.GetProperty("nodes")
            .EnumerateArray()
            .ToDictionary(
                static node => node.GetProperty("name").GetString()!,
                static node => node.GetProperty("keys").GetInt64()
            );
        Dictionary<string, string> roles = json.GetProperty("nodes")
            .EnumerateArray()
            .ToDictionary(
                static node => node.GetProperty("name").GetString()!,
                static node => node.GetProperty("role").GetString()!
            );
        JsonElement view = json.GetProperty("masters");
        if (view.ValueKind == JsonValueKind.Null)
        {
            return new ClusterView(0, null, null, nodes, roles);
        }

        return new ClusterView(
            view.GetProperty("epoch").GetInt64(),
            Name(view, "primary"),
            Name(view, "secondary"),
            nodes,
            roles
        )
        {
            Witness = Name(view, "witness"),
            FormerMaster = Name(view, "formerMaster"),
        };
    }

    /// <inheritdoc/>
    public override string ToString() =>
        $"epoch {Epoch}, primary {Primary ?? "none"}, secondary {Secondary ?? "none"}, "
        + (Witness is null ? "" : $"witness {Witness} for {FormerMaster}, ")
        + $"nodes {string.Join(' ', Nodes.Select(node => $"{node.Key}:{Roles[node.Key]}:{node.Value}"))}";

    private static string? Name(JsonElement view, string role) =>
        view.TryGetProperty(role, out JsonElement name) ? name.GetString() : null;
}
