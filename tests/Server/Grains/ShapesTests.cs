using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Grains;

/// <summary>
/// Compares the shapes of messages and files with the recorded ones, so that each change shows in a diff. With
/// <c>DISTSTORE_RECORD_SHAPES=1</c>, the test records them again.
/// </summary>
public sealed class ShapesTests
{
    [Fact]
    public void The_shapes_are_the_recorded_ones()
    {
        IReadOnlyList<string> current = Shapes.Current();
        Assert.True(current.Count > 300, $"only {current.Count} shapes were found");
        string file = Path.Combine(Programs.Root(), "tests", "Server", "Grains", "Shapes.txt");
        if (Environment.GetEnvironmentVariable("DISTSTORE_RECORD_SHAPES") == "1")
        {
            File.WriteAllLines(file, current);
        }

        string[] recorded = File.ReadAllLines(file);
        string[] changes =
        [
            .. recorded.Except(current).Select(static shape => $"- {shape}"),
            .. current.Except(recorded).Select(static shape => $"+ {shape}"),
        ];
        Assert.True(
            changes.Length == 0,
            "The shapes have changed. If that is deliberate, record them again with DISTSTORE_RECORD_SHAPES=1.\n"
                + string.Join('\n', changes)
        );
    }
}
