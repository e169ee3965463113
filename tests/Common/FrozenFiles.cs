namespace Diststore.Tests.Common;

/// <summary>The samples in <c>tests/Frozen</c>. A release wrote them, and later releases must read them.</summary>
internal static class FrozenFiles
{
    public const string Release = "0.6";

    /// <summary>Its stores have format 11, the first with a redo log.</summary>
    public const string ThirdRelease = "0.5";

    /// <summary>Its stores have format 10: the records of a history contain their values.</summary>
    public const string SecondRelease = "0.4";

    /// <summary>
    /// The first release. It had an earlier protocol, and its stores have format 9, without a witness.
    /// </summary>
    public const string FirstRelease = "0.3";

    /// <summary>The first candidate. It had an earlier protocol, and its cluster kept no configuration.</summary>
    public const string FirstCandidate = "0.3-rc1";

    /// <summary>The releases whose data folders and backups must open.</summary>
    public static TheoryData<string> All => [FirstCandidate, FirstRelease, SecondRelease, ThirdRelease, Release];

    /// <summary>The releases whose configuration and join files must be read.</summary>
    public static TheoryData<string> Releases => [FirstRelease, SecondRelease, ThirdRelease, Release];

    /// <summary>The releases that have each kind of sample, such as the store <c>killed</c>.</summary>
    public static TheoryData<string> Complete => [ThirdRelease, Release];

    /// <summary>True if <c>tests/Frozen/record.sh</c> runs the tests, which then write the samples first.</summary>
    public static bool IsRecording => Environment.GetEnvironmentVariable("DISTSTORE_FREEZE") == "1";

    /// <summary>Returns the path of a sample.</summary>
    public static string PathOf(string name, string release = Release) =>
        Path.Combine(Programs.Root(), "tests", "Frozen", release, name);

    /// <summary>Returns a copy of a sample's folder, which a test may change.</summary>
    public static TempDirectory Copy(string name, string release = Release)
    {
        var copy = new TempDirectory();
        foreach (string file in Directory.GetFiles(PathOf(name, release)))
        {
            File.Copy(file, copy[Path.GetFileName(file)]);
        }

        return copy;
    }
}
