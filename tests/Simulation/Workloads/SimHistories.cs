using System.Text.Json.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>Checks that each history on a master's disk replays to the present value of its key.</summary>
internal sealed class SimHistories(Pump pump, AppliedLog applied, Func<string, Entry?> read)
{
    /// <summary>The keys of <see cref="SimClients"/>.</summary>
    public static readonly PrefixSet Keys = new("key-", "ttl-");

    /// <summary>Returns the number of records.</summary>
    public int Check() => applied.Keys.Where(Keys.Contains).ToList().Sum(Check);

    private int Check(string key)
    {
        var index = HistoryIndex.Decode(key, read(HistoryIndex.KeyOf(key))?.Value);
        JsonNode[] records = [.. index.RecordKeys.Select(record => JsonNode.Parse(read(record)!.Value)!)];

        // A history that was never trimmed begins with an absent key.
        string? value = index.CompleteSince == 0 ? null : FormerValueOf(records[0]);
        foreach (JsonNode record in records)
        {
            pump.Require(
                FormerValueOf(record) == value,
                $"the history of {key} has a gap before {record.ToJsonString()}"
            );
            pump.Require(LogPosition.TryParse((string)record["version"]!, out LogPosition version), "a bad version");
            value = TextOf(applied.Find(key, version)!);
        }

        pump.Require(TextOf(read(key)) == value, $"the history of {key} ends with '{value}', and not with {read(key)}");
        return records.Length;
    }

    private static string? FormerValueOf(JsonNode record) => (string?)record["former"]?["value"];

    private static string? TextOf(Entry? entry) => entry?.Value is { } value ? Convert.ToBase64String(value) : null;
}
