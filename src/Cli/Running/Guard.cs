using System.Diagnostics;
using System.Globalization;

namespace Diststore.Cli.Running;

/// <summary>
/// A shell that ends a command's <see cref="ProcessFamily"/> if this program is killed. It has a session of its own, so
/// that a signal for this program's process group misses it.
/// </summary>
internal sealed class Guard : IDisposable
{
    /// <summary>The first argument with which the guard starts this program again.</summary>
    public const string Argument = "--end-command";

    private const string MarkVariable = "DISTSTORE_GUARD";

    // The first line is the id of the command. If the input ends before a second line, this program has died. The final
    // kill is for a machine that cannot start it again, such as one without free memory.
    private const string Script = """
        trap '' HUP INT TERM
        mark=$1; shift
        read -r id || exec "$@" "$mark"
        read -r _ || { "$@" "$id"; kill -s KILL -- "-$id"; }
        """;

    private readonly string _mark = Guid.NewGuid().ToString();
    private readonly Process _shell;

    /// <summary>Starts the guard. <paramref name="time"/> is that of <see cref="ProcessFamily.EndAsync"/>.</summary>
    public Guard(TimeSpan time)
    {
        string host = Environment.ProcessPath!;
        string[] self = Path.GetFileName(host) == "dotnet" ? [host, Environment.GetCommandLineArgs()[0]] : [host];
        string[] arguments = ["-c", Script, "diststore", _mark, .. self, Argument, $"{(long)time.TotalMilliseconds}"];
        _shell = Process.Start(
            new ProcessStartInfo("/bin/sh", arguments)
            {
                StartDetached = true,
                RedirectStandardInput = true,
                InheritedHandles = [],
            }
        )!;
    }

    /// <summary>Does the work of a guard whose program has died. Returns the exit code.</summary>
    public static async Task<int> RunAsync(string milliseconds, string idOrMark)
    {
        ProcessFamily? family = int.TryParse(idOrMark, CultureInfo.InvariantCulture, out int id)
            ? new ProcessFamily(id)
            : ProcessFamily.FindByVariable(MarkVariable, idOrMark);
        var time = TimeSpan.FromMilliseconds(int.Parse(milliseconds, CultureInfo.InvariantCulture));
        return family is null || await family.EndAsync(time) ? 0 : 1;
    }

    /// <summary>Marks the command, so that the guard finds it if this program dies before <see cref="Watch"/>.</summary>
    public void Mark(ProcessStartInfo command) => command.Environment[MarkVariable] = _mark;

    /// <summary>Names the command, which must lead a session.</summary>
    public void Watch(Process command) => _shell.StandardInput.WriteLine(command.Id);

    /// <summary>Lets the guard end without ending the command's processes.</summary>
    public void Dismiss() => _shell.StandardInput.WriteLine();

    public void Dispose()
    {
        _shell.StandardInput.Dispose();
        _shell.Dispose();
    }
}
