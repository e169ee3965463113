using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// Makes the disks of running nodes slow, with <c>bench/slow-disk.c</c>. Unlike <see cref="SyscallFault"/>, it leaves
/// all other system calls fast. A new delay also applies to the calls that already wait.
/// </summary>
internal sealed class SlowDisks : IDisposable
{
    /// <summary>A delay that outlasts every test.</summary>
    public static readonly TimeSpan Hang = TimeSpan.FromHours(1);

    private readonly TempDirectory _directory = new();

    /// <summary>Compiles the library.</summary>
    public SlowDisks() =>
        Programs.Run("gcc", "-shared", "-fPIC", "-o", Library, Path.Combine(Programs.Root(), "bench/slow-disk.c"));

    /// <summary>The reason why tests cannot use it here, or <see langword="null"/>.</summary>
    public static string? Missing =>
        Programs.Find("gcc") is null ? "gcc is not installed (Debian: apt-get install gcc)" : null;

    private string Library => _directory["slow-disk.so"];

    /// <summary>Returns the command prefix of a node, by its name.</summary>
    public IReadOnlyList<string> Prefix(string node) =>
        ["env", $"LD_PRELOAD={Library}", $"SLOW_SYNCS={SyncsOf(node)}", $"SLOW_READS={ReadsOf(node)}"];

    /// <summary>Sets the delay of each fsync, for the stores and the voters of some nodes.</summary>
    public void DelaySyncs(TimeSpan delay, params IEnumerable<SiloProcess> nodes)
    {
        foreach (SiloProcess node in nodes)
        {
            Set(SyncsOf(node.Name), delay);
        }
    }

    /// <summary>Sets the delay of each read from a table of a node's store.</summary>
    public void DelayReads(TimeSpan delay, SiloProcess node) => Set(ReadsOf(node.Name), delay);

    /// <inheritdoc/>
    public void Dispose() => _directory.Dispose();

    private static void Set(string control, TimeSpan delay)
    {
        using FileStream file = File.OpenWrite(control);
        file.SetLength((long)delay.TotalMilliseconds);
    }

    private string SyncsOf(string node) => _directory[$"{node}.syncs"];

    private string ReadsOf(string node) => _directory[$"{node}.reads"];
}
