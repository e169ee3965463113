using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Copies folders.</summary>
internal static class Folder
{
    /// <summary>Copies a folder with all that it contains. Another process may have locked its files.</summary>
    /// <param name="from">The folder.</param>
    /// <param name="to">The copy. It must not exist yet, but its parent must.</param>
    public static async Task CopyAsync(string from, string to)
    {
        // File.Copy respects the locks of other processes. cp does not.
        (int exitCode, string output) = await ChildProcess.RunAsync(
            Path.GetDirectoryName(to)!,
            ["cp", "--archive", "--no-target-directory", from, to]
        );
        Assert.True(exitCode == 0, output);
    }
}
