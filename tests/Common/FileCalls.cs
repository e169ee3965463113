using System.Diagnostics;
using System.Text.RegularExpressions;

namespace Diststore.Tests.Common;

/// <summary>
/// Records with strace how code changes and fsyncs a folder. A simulated power cut would not show a missing fsync of a
/// folder, because ext4 writes its whole journal with the fsync of any file.
/// </summary>
internal static partial class FileCalls
{
    /// <summary>
    /// Runs an action, and returns its successful calls on the files below <paramref name="root"/>, with relative
    /// paths: <c>mkdir a</c>, <c>create a/b</c>, <c>rename a/b c</c>, <c>unlink c</c>, <c>fsync .</c>. Calls on other
    /// threads are not recorded.
    /// </summary>
    public static async Task<string[]> RecordAsync(string root, Action action)
    {
        string[] lines = await TraceAsync(["-z", "-y", "-e", "trace=%file,fsync"], action);
        return [.. lines.Select(line => Describe(line, root)).OfType<string>()];
    }

    /// <summary>Runs an action, and lets one of its fsyncs fail. The first has the number 1.</summary>
    public static Task FailFsyncAsync(int number, Action action) =>
        TraceAsync(["-e", "trace=fsync", "-e", $"inject=fsync:error=EIO:when={number}"], action);

    /// <summary>Asserts that the calls include the expected ones without a gap. <c>*</c> matches any text.</summary>
    public static void AssertContains(string[] calls, params string[] expected)
    {
        string pattern = Regex.Escape(string.Join('\n', expected)).Replace(@"\*", ".*", StringComparison.Ordinal);
        string actual = string.Join('\n', calls);
        Assert.True(Regex.IsMatch(actual, $"^{pattern}$", RegexOptions.Multiline), $"The calls were:\n{actual}");
    }

    // The action gets a thread of its own, so that strace ends with it.
    private static async Task<string[]> TraceAsync(string[] options, Action action)
    {
        Assert.SkipUnless(OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess, "tracing needs root on Linux");
        Assert.SkipWhen(Programs.Find("strace") is null, "strace is not installed (Debian: apt-get install strace)");
        using var output = new TempDirectory(inMemory: true);
        Process? tracer = null;
        try
        {
            await Task.Factory.StartNew(
                () =>
                {
                    string thread = Path.GetFileName(new FileInfo("/proc/thread-self").LinkTarget!);
                    tracer = Process.Start(
                        new ProcessStartInfo("strace", ["-p", thread, "-o", output["calls"], .. options])
                        {
                            RedirectStandardError = true,
                        }
                    )!;
                    Assert.EndsWith(" attached", tracer.StandardError.ReadLine(), StringComparison.Ordinal);
                    action();
                },
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            );
            await tracer!.WaitForExitAsync().WaitAsync(Eventually.Timeout);
        }
        finally
        {
            tracer?.Dispose();
        }

        return await File.ReadAllLinesAsync(output["calls"]);
    }

    // Returns null for a call that changes nothing below the root.
    private static string? Describe(string line, string root)
    {
        string call = ChangingCall().Match(line).Value;
        if (line.Contains("O_CREAT", StringComparison.Ordinal))
        {
            call = "create";
        }

        string[] paths =
        [
            .. Regex
                .Matches(line, $"{Regex.Escape(root)}[^\">]*")
                .Select(path => Path.GetRelativePath(root, path.Value))
                .Distinct(),
        ];
        return call == "" || paths is [] ? null : $"{call} {string.Join(' ', paths)}";
    }

    [GeneratedRegex("^(mkdir|rename|link|unlink|fsync)")]
    private static partial Regex ChangingCall();
}
