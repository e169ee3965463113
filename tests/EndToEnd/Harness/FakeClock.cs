namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Runs one program with a wrong wall clock. Its monotonic clock stays right.</summary>
internal static class FakeClock
{
    private static readonly string? Library = new[] { "/usr/lib", "/usr/lib64" }
        .Where(Directory.Exists)
        .SelectMany(static folder => Directory.EnumerateDirectories(folder).Append(folder))
        .Select(static folder => Path.Combine(folder, "faketime", "libfaketime.so.1"))
        .FirstOrDefault(File.Exists);

    /// <summary>The reason why tests cannot use it here, or <see langword="null"/>.</summary>
    public static string? Missing { get; } =
        Library is null ? "libfaketime is not installed (Debian: apt-get install faketime)" : null;

    /// <summary>Returns the command prefix that shifts the wall clock.</summary>
    public static IReadOnlyList<string> OffByHours(int hours) =>
        [
            "env",
            $"LD_PRELOAD={Library}",
            $"FAKETIME={hours:+0;-0}h",
            "FAKETIME_DONT_FAKE_MONOTONIC=1",
            "FAKETIME_FORCE_MONOTONIC_FIX=0", // otherwise idle threads spin, and starve the program
            "DONT_FAKE_MONOTONIC=1",
        ];
}
