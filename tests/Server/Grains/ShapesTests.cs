using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Grains;

/// <summary>
/// A published release has to run beside the next one, so its shapes must not change (CONTRIBUTING.md). Until the first
/// one is published, there is no file to compare with.
/// </summary>
public sealed class ShapesTests
{
    // If this variable is set, the test records the shapes of a release that is to be published.
    private const string Record = "DISTSTORE_RECORD_SHAPES";

    [Fact]
    public void All_shapes_of_the_last_published_release_still_exist()
    {
        IReadOnlyList<string> current = Shapes.Current();
        Assert.True(current.Count > 300, $"only {current.Count} shapes were found");
        string published = Path.Combine(Programs.Root(), "tests", "Server", "Grains", "Shapes.txt");
        if (!string.IsNullOrEmpty(Environment.GetEnvironmentVariable(Record)))
        {
            File.WriteAllLines(published, current);
        }

        string[] gone = File.Exists(published) ? [.. File.ReadLines(published).Except(current)] : [];
        Assert.True(
            gone.Length == 0,
            $"Nodes of the last release could not run beside this build. Put back what is gone, and add new ids, types or calls:\n{string.Join('\n', gone)}"
        );
    }
}
