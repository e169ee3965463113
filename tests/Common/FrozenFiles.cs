namespace Diststore.Tests.Common;

/// <summary>The samples in <c>tests/Frozen</c>. A release wrote them, and later releases must read them.</summary>
internal static class FrozenFiles
{
    private const string Release = "0.3";

    /// <summary>True if <c>tests/Frozen/record.sh</c> runs the tests, which then write the samples first.</summary>
    public static bool IsRecording => Environment.GetEnvironmentVariable("DISTSTORE_FREEZE") == "1";

    /// <summary>Returns the path of a sample.</summary>
    public static string PathOf(string name) => Path.Combine(Programs.Root(), "tests", "Frozen", Release, name);

    /// <summary>Returns a copy of a sample's folder, which a test may change.</summary>
    public static TempDirectory Copy(string name)
    {
        var copy = new TempDirectory();
        foreach (string file in Directory.GetFiles(PathOf(name)))
        {
            File.Copy(file, copy[Path.GetFileName(file)]);
        }

        return copy;
    }
}
