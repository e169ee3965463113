using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Running;

/// <summary>Starts the command of <c>lock</c> or <c>watch</c> as <c>env</c> would.</summary>
internal static partial class UserCommand
{
    private const string DefaultSearchPath = "/bin:/usr/bin"; // that of execvp
    private const int SignalPipe = 13;
    private const int NoSuchFile = 2; // ENOENT
    private const int UnknownFormat = 8; // ENOEXEC
    private const int NoPermission = 13; // EACCES
    private const int MayExecute = 1; // X_OK

    // .NET ignores SIGPIPE, and a command would inherit that, so its pipelines would never end. It inherits no handler.
    private static readonly Lazy<PosixSignalRegistration> PipeHandler = new(static () =>
    {
        _ = SetHandler(SignalPipe, handler: 0); // .NET handles no signal that is ignored
        return PosixSignalRegistration.Create((PosixSignal)SignalPipe, static context => context.Cancel = true);
    });

    /// <summary>SIGALRM, SIGUSR1 and SIGUSR2. Only a command's first process expects these; they would kill the others.</summary>
    public static Signal[] OwnSignals { get; } =
        OperatingSystem.IsLinux() ? [Signal.Alarm, (Signal)10, (Signal)12] : [Signal.Alarm, (Signal)30, (Signal)31];

    /// <summary>Calls a handler in place of the effect of some signals on this program, until the results are disposed of.</summary>
    public static PosixSignalRegistration[] Handle(Terminal terminal, Signal[] signals, Action<Signal> handler) =>
        !terminal.IsProcessConsole || OperatingSystem.IsWindows()
            ? []
            : Array.ConvertAll(signals, signal => PosixSignalRegistration.Create((PosixSignal)signal, context =>
                {
                    context.Cancel = true;
                    handler(signal);
                }));

    /// <summary>Starts a command, with this program's environment and standard streams.</summary>
    /// <exception cref="CommandFailedException">It cannot be started.</exception>
    public static Process Start(Terminal terminal, string[] command, Action<ProcessStartInfo> configure)
    {
        if (terminal.IsProcessConsole && !OperatingSystem.IsWindows())
        {
            _ = PipeHandler.Value;
        }

        try
        {
            string program = OperatingSystem.IsWindows() ? command[0] : Find(terminal, command[0]);
            try
            {
                return Start(program, command[1..]);
            }
            catch (Win32Exception e) when (e.NativeErrorCode == UnknownFormat && !OperatingSystem.IsWindows())
            {
                return Start("/bin/sh", [program, .. command[1..]]); // a script without a line for its interpreter
            }
        }
        catch (Win32Exception e)
        {
            int code = e.NativeErrorCode == NoSuchFile ? ExitCode.CommandNotFound : ExitCode.CannotRun;
            string reason = Marshal.GetPInvokeErrorMessage(e.NativeErrorCode);
            throw new CommandFailedException(code, $"cannot run {command[0]}: {reason}", e);
        }

        Process Start(string program, string[] arguments)
        {
            var start = new ProcessStartInfo(program, arguments);
            configure(start);
            return Process.Start(start)!;
        }
    }

    // .NET would look in the working directory and in this program's folder first.
    private static string Find(Terminal terminal, string name)
    {
        string[] folders = name.Contains('/') ? [""] : (terminal.Variables("PATH") ?? DefaultSearchPath).Split(':');
        string[] found = [.. folders.Select(folder => Path.Combine(folder, name)).Where(Path.Exists)];
        string file = Array.Find(found, static path => File.Exists(path) && CheckAccess(path, MayExecute) == 0)
            ?? throw new Win32Exception(found is [] ? NoSuchFile : NoPermission);
        return Path.IsPathRooted(file) ? file : Path.Combine(Environment.CurrentDirectory, file);
    }

    [LibraryImport("libc", EntryPoint = "signal")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial nint SetHandler(int signal, nint handler);

    [LibraryImport("libc", EntryPoint = "access", StringMarshalling = StringMarshalling.Utf8)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int CheckAccess(string path, int mode);
}
