using Diststore.Tests.Common;

namespace Diststore.Grains.Tests;

/// <summary>
/// Compares the schema of messages and files with the recorded one, so that each change shows in a diff. With
/// <c>DISTSTORE_RECORD_WIRE_SCHEMA=1</c>, the test records it again.
/// </summary>
public sealed class WireSchemaTests
{
    [Fact]
    public void The_wire_schema_is_the_recorded_one()
    {
        IReadOnlyList<string> current = WireSchema.Current();
        Assert.True(current.Count > 300, $"only {current.Count} lines were found");
        string file = Path.Combine(Programs.Root(), "tests", "Grains", "WireSchema.txt");
        if (Environment.GetEnvironmentVariable("DISTSTORE_RECORD_WIRE_SCHEMA") == "1")
        {
            File.WriteAllLines(file, current);
        }

        string[] recorded = File.ReadAllLines(file);
        string[] changes =
        [
            .. recorded.Except(current).Select(static line => $"- {line}"),
            .. current.Except(recorded).Select(static line => $"+ {line}"),
        ];
        Assert.True(
            changes.Length == 0,
            "The schema has changed. If that is deliberate, record it again with DISTSTORE_RECORD_WIRE_SCHEMA=1.\n"
                + string.Join('\n', changes)
        );
    }

    /// <summary>Recording <c>WireSchema.txt</c> again does not change the frozen schema.</summary>
    [Fact]
    public void The_frozen_schema_has_only_grown()
    {
        IReadOnlyList<string> current = WireSchema.Current();
        string file = FrozenFiles.PathOf("wire-schema.txt");
        if (FrozenFiles.IsRecording)
        {
            // These two numbers may rise, with a migration. The frozen store and backup test that.
            File.WriteAllLines(
                file,
                current.Where(static line => line.Split(':')[0] is not ("format of stores" or "format of backups"))
            );
        }

        string[] frozen = File.ReadAllLines(file);
        Assert.True(frozen.Length > 300, $"only {frozen.Length} lines are frozen");
        string[] lost = [.. frozen.Except(current)];
        Assert.True(
            lost.Length == 0,
            "Nodes of an earlier release need these lines. Restore them, and add new ones instead.\n"
                + string.Join('\n', lost)
        );
    }
}
