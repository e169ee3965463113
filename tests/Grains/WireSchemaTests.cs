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
}
