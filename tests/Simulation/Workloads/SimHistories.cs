using System.Text.Json.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;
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
        JsonNode[] records = [.. Enumerable.Range(0, index.Times.Length).Select(i => Read(index, index.First + i))];

        // A history that was never trimmed begins with an absent key.
        string? value = index.CompleteSince == 0 ? null : FormerValueOf(key, records[0]);
        foreach (JsonNode record in records)
        {
            pump.Require(
                FormerValueOf(key, record) == value,
                $"the history of {key} has a gap before {record.ToJsonString()}"
            );
            pump.Require(LogPosition.TryParse((string)record["version"]!, out LogPosition version), "a bad version");
            value = TextOf(applied.Find(key, version)!);
        }

        pump.Require(TextOf(read(key)) == value, $"the history of {key} ends with '{value}', and not with {read(key)}");
        return records.Length;
    }

    private JsonNode Read(HistoryIndex index, long number)
    {
        JsonNode record = JsonNode.Parse(read(index.RecordKeyOf(number))!.Value)!;
        if (record["former"] is { } former)
        {
            former["value"] = TextOf(read(index.ValueKeyOf(number)));
        }

        return record;
    }

    // A record lacks a value that expires, or that its change has kept.
    private string? FormerValueOf(string key, JsonNode record)
    {
        JsonNode? former = record["former"];
        bool mayLackValue = former?["expiresAt"] is not null || former?["sameValue"] is not null;
        return
            mayLackValue
            && former!["value"] is null
            && LogPosition.TryParse((string)former["version"]!, out LogPosition version)
            ? TextOf(applied.Find(key, version))
            : (string?)former?["value"];
    }

    private static string? TextOf(Entry? entry) => entry?.Value is { } value ? Convert.ToBase64String(value) : null;
}
