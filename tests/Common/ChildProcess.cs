using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;

namespace Diststore.Tests.Common;

/// <summary>
/// A program that a test started. Its output goes to a file. Signals go to this process id only. Programs that still
/// run when the test host exits are killed.
/// </summary>
internal sealed partial class ChildProcess : IDisposable
{
    private const int SigHup = 1;
    private const int SigInt = 2;
    private const int SigTerm = 15;
    private const int SigCont = 18;
    private const int SigStop = 19;
    private static readonly ConcurrentDictionary<ChildProcess, bool> Running = new();

    private readonly Process _process;

    static ChildProcess() =>
        AppDomain.CurrentDomain.ProcessExit += (_, _) =>
        {
            foreach (ChildProcess left in Running.Keys)
            {
                left.Kill();
            }
        };

    private ChildProcess(Process process, string logFile)
    {
        _process = process;
        LogFile = logFile;
        Running[this] = true;
    }

    /// <summary>The file that receives standard output and standard error.</summary>
    public string LogFile { get; }

    /// <summary>The process id.</summary>
    public int Id => _process.Id;

    /// <summary>True after the process has exited.</summary>
    public bool HasExited => _process.HasExited;

    /// <summary>The exit code.</summary>
    public int ExitCode => _process.ExitCode;

    /// <summary>The output so far.</summary>
    public string Output
    {
        get
        {
            using var file = new FileStream(
                LogFile,
                FileMode.OpenOrCreate,
                FileAccess.Read,
                FileShare.ReadWrite | FileShare.Delete
            );
            using var reader = new StreamReader(file);
            return reader.ReadToEnd();
        }
    }

    /// <summary>Returns the last lines of the output, for failure messages.</summary>
    public string Tail(int lines = 25) => string.Join('\n', Output.TrimEnd().Split('\n').TakeLast(lines));

    /// <summary>Returns a field of <c>/proc/PID/status</c> in MiB, such as <c>VmRSS</c> or <c>VmHWM</c>.</summary>
    public long MemoryMiB(string field)
    {
        string line = File.ReadLines($"/proc/{Id}/status")
            .Single(each => each.StartsWith(field, StringComparison.Ordinal));
        return long.Parse(line[(field.Length + 1)..^2], CultureInfo.InvariantCulture) / 1024;
    }

    /// <summary>Starts a program.</summary>
    /// <param name="directory">The working directory. It also holds the log file.</param>
    /// <param name="name">The name of the log file without its extension.</param>
    /// <param name="command">The program and its arguments.</param>
    public static ChildProcess Start(string directory, string name, IEnumerable<string> command)
    {
        Directory.CreateDirectory(directory);
        string log = Path.Combine(directory, name + ".log");
        // The shell redirects the output and then becomes the program, so the process id is the program's. A pipe would
        // block the program if its reader stopped.
        var start = new ProcessStartInfo("/bin/sh") { WorkingDirectory = directory, RedirectStandardInput = true };
        foreach (
            string argument in new[] { "-c", "exec \"$@\" >>\"$0\" 2>&1", log }.Concat(DefaultSignals.Wrap(command))
        )
        {
            start.ArgumentList.Add(argument);
        }

        foreach (
            string inherited in start
                .Environment.Keys.Where(static key => key.StartsWith("Diststore__", StringComparison.OrdinalIgnoreCase))
                .ToArray()
        )
        {
            start.Environment.Remove(inherited);
        }

        // Several nodes share a small machine, and end soon: use less memory, and compile only very hot methods again.
        start.Environment["DOTNET_gcServer"] = "0";
        start.Environment["DOTNET_TieredPGO"] = "0";
        start.Environment["DOTNET_TC_CallCountThreshold"] = "2000"; // hexadecimal
        start.Environment["DOTNET_NOLOGO"] = "1";
        Process process = Process.Start(start) ?? throw new InvalidOperationException($"{name} did not start");
        return new ChildProcess(process, log);
    }

    /// <summary>
    /// Runs a program until it exits. Fails after the deadline, by default <see cref="Eventually.Timeout"/>.
    /// </summary>
    public static async Task<(int ExitCode, string Output)> RunAsync(
        string directory,
        IEnumerable<string> command,
        TimeSpan? deadline = null
    )
    {
        using ChildProcess process = Start(directory, $"run-{Guid.NewGuid():N}", command);
        int exitCode = await process.WaitForExitAsync(deadline ?? Eventually.Timeout);
        return (exitCode, process.Output);
    }

    /// <summary>Kills the process at once (SIGKILL).</summary>
    public void Kill()
    {
        if (!_process.HasExited)
        {
            _process.Kill();
            _process.WaitForExit();
        }

        Running.TryRemove(this, out _);
    }

    /// <summary>Pauses the process (SIGSTOP).</summary>
    public void Pause() => Signal(SigStop);

    /// <summary>Resumes the process (SIGCONT).</summary>
    public void Resume() => Signal(SigCont);

    /// <summary>Sends SIGINT, as Ctrl-C does.</summary>
    public void Interrupt() => Signal(SigInt);

    /// <summary>Sends SIGHUP, as a closing terminal does.</summary>
    public void HangUp() => Signal(SigHup);

    /// <summary>Sends SIGTERM, as a service manager does.</summary>
    public void Terminate() => Signal(SigTerm);

    /// <summary>Waits for the exit and returns the exit code. Fails after the deadline.</summary>
    public async Task<int> WaitForExitAsync(TimeSpan deadline)
    {
        using var late = new CancellationTokenSource(deadline);
        try
        {
            await _process.WaitForExitAsync(late.Token);
        }
        catch (OperationCanceledException)
        {
            Assert.Fail($"did not exit within {deadline.TotalSeconds:0.#} s; output:\n{Tail()}");
        }

        return _process.ExitCode;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        Kill();
        _process.Dispose();
    }

    [LibraryImport("libc", EntryPoint = "kill", SetLastError = true)]
    private static partial int SendSignal(int process, int signal);

    private void Signal(int signal)
    {
        Assert.False(_process.HasExited, $"the process has exited; output:\n{Tail()}");
        Assert.Equal(0, SendSignal(_process.Id, signal));
    }
}
