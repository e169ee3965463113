using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;

namespace Diststore.Cli.Running;

/// <summary>
/// The processes of a user's command: its first process, the session that this one leads, and all their descendants. A
/// process group would miss the jobs of <c>timeout</c> and <c>set -m</c>. A daemon has left both its session and its
/// parent, and so the family. Without Linux, the family is only the first process. Thread-safe.
/// </summary>
/// <param name="firstId">The id of the first process.</param>
internal sealed partial class ProcessFamily(int firstId)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    // A process can survive SIGKILL if it belongs to another user, or hangs in the kernel.
    private static readonly TimeSpan MaxKillTime = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();

    // A process stays a member when its parent ends. Its start time tells it from a later one with the same id. Guarded
    // by _lock; null before the first search.
    private HashSet<(int Id, string StartedAt)>? _members;

    /// <summary>Returns the family of the oldest process with this variable; null if there is none, or without Linux.</summary>
    public static ProcessFamily? FindByVariable(string name, string value)
    {
        ProcessState? oldest = (OperatingSystem.IsLinux() ? ReadAll() : [])
            .Where(process =>
                ReadOrNull($"/proc/{process.Id}/environ")?.Split('\0').Contains($"{name}={value}") == true
            )
            .MinBy(static process => long.Parse(process.StartedAt, CultureInfo.InvariantCulture));
        return oldest is null ? null : new ProcessFamily(oldest.SessionId);
    }

    /// <summary>Sends a signal to one process, unless it has ended or belongs to another user. Windows kills it.</summary>
    public static void Send(int id, Signal signal)
    {
        if (!OperatingSystem.IsWindows())
        {
            _ = Kill(id, (int)signal);
        }
        else if (Process.TryGetProcessById(id, out Process? process))
        {
            using (process)
            {
                process.Kill(entireProcessTree: true);
            }
        }
    }

    /// <summary>Sends a signal to all members. Returns false if there are none.</summary>
    public bool Send(Signal signal)
    {
        int[] ids = Find();
        Array.ForEach(ids, id => Send(id, signal));
        return ids is not [];
    }

    /// <summary>Waits until no member is left, or the wait is canceled. Returns true in the first case.</summary>
    public async Task<bool> WaitForEndAsync(CancellationToken cancellationToken)
    {
        while (Find() is not [])
        {
            if (cancellationToken.IsCancellationRequested)
            {
                return false;
            }

            await Task.Delay(PollInterval, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return true;
    }

    /// <summary>Asks all members to end, and kills them after some time. Returns false if one has survived.</summary>
    public async Task<bool> EndAsync(TimeSpan time)
    {
        Send(Signal.Terminate);
        using var deadline = new CancellationTokenSource(time);
        await WaitForEndAsync(deadline.Token);

        // A member can start a process between the search and its signal.
        long began = Stopwatch.GetTimestamp();
        while (Send(Signal.Kill))
        {
            if (Stopwatch.GetElapsedTime(began) > MaxKillTime)
            {
                return false;
            }

            await Task.Delay(PollInterval);
        }

        return true;
    }

    // SafeProcessHandle.Signal would throw for a process of another user, such as that of sudo.
    [LibraryImport("libc", EntryPoint = "kill")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Kill(int process, int signal);

    private static IEnumerable<ProcessState> ReadAll() =>
        Directory
            .EnumerateDirectories("/proc")
            .Where(static folder => char.IsAsciiDigit(Path.GetFileName(folder)[0]))
            .Select(ProcessState.Read)
            .OfType<ProcessState>();

    private static string? ReadOrNull(string path)
    {
        try
        {
            return File.ReadAllText(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // the process has ended meanwhile, or /proc hides those of other users
        }
    }

    private int[] Find()
    {
        if (!OperatingSystem.IsLinux())
        {
            bool exists = Process.TryGetProcessById(firstId, out Process? first);
            first?.Dispose();
            return exists ? [firstId] : [];
        }

        lock (_lock)
        {
            ProcessState[] all = [.. ReadAll()];
            ILookup<int, ProcessState> children = all.ToLookup(static process => process.ParentId);
            var unvisited = new Queue<ProcessState>(all.Where(IsKnown));
            HashSet<(int Id, string StartedAt)> members = [];
            while (unvisited.TryDequeue(out ProcessState? process))
            {
                if (members.Add(process.Identity))
                {
                    children[process.Id].ToList().ForEach(unvisited.Enqueue);
                }
            }

            _members = members;
            return [.. members.Select(static member => member.Id)];
        }

        bool IsKnown(ProcessState process) =>
            process.SessionId == firstId || (_members?.Contains(process.Identity) ?? process.Id == firstId);
    }

    private sealed record ProcessState(int Id, int ParentId, int SessionId, string StartedAt)
    {
        public (int Id, string StartedAt) Identity => (Id, StartedAt);

        // Returns null for a process that has ended. See proc_pid_stat(5) for the fields.
        public static ProcessState? Read(string folder)
        {
            if (ReadOrNull(Path.Combine(folder, "stat")) is not { } line)
            {
                return null;
            }

            // The name before the state is in parentheses, and can have any character.
            string[] fields = line[(line.LastIndexOf(')') + 1)..].Split(' ', StringSplitOptions.RemoveEmptyEntries);
            bool hasEnded = fields is [] or ["X", ..] || (fields[0] == "Z" && fields[17] == "1");
            return hasEnded
                ? null
                : new(Number(Path.GetFileName(folder)), Number(fields[1]), Number(fields[3]), fields[19]);
        }

        private static int Number(string text) => int.Parse(text, CultureInfo.InvariantCulture);
    }
}

/// <summary>The numbers of signals that all Unix systems share.</summary>
internal enum Signal
{
    HangUp = 1,
    Interrupt = 2,
    Quit = 3,
    Kill = 9,
    Alarm = 14,
    Terminate = 15,
}
