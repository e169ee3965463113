using System.Runtime.InteropServices;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Tests <see cref="ChildProcess"/>.</summary>
public sealed partial class ChildProcessTests
{
    private const int SigInt = 2;
    private const nint Ignore = 1; // SIG_IGN, in the first field of a sigaction

    // Large enough for the sigaction of any system.
    private const int ActionLength = 64;

    [Fact]
    public async Task A_program_has_the_default_signals_where_the_tests_ignore_some()
    {
        Needs.Linux("/proc");
        using var directory = new TempDirectory();
        nint[] ignore = new nint[ActionLength],
            before = new nint[ActionLength];
        ignore[0] = Ignore;
        Assert.Equal(0, SetAction(SigInt, ignore, before));
        try
        {
            using ChildProcess program = ChildProcess.Start(
                directory.Path,
                "signals",
                ["grep", "SigIgn", "/proc/self/status"]
            );
            Assert.Equal(0, await program.WaitForExitAsync(Eventually.Timeout));
            Assert.Equal("SigIgn:\t0000000000000000", program.Output.Trim());
        }
        finally
        {
            Assert.Equal(0, SetAction(SigInt, before, ignore));
        }
    }

    [LibraryImport("libc", EntryPoint = "sigaction", SetLastError = true)]
    private static partial int SetAction(int signal, nint[] action, [Out] nint[] before);
}
