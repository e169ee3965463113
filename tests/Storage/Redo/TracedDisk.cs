using System.Text;
using System.Text.RegularExpressions;

namespace Diststore.Storage.Tests.Redo;

/// <summary>
/// Follows the system calls on the files of a folder, and builds what a power cut may leave of them: each sector has
/// its synced content or any later one, and a new file may be missing until its folder is synced.
/// </summary>
internal sealed partial class TracedDisk(string folder, string firstCopy)
{
    private const int SectorBytes = 512;

    // For each file, its synced content and all later ones.
    private readonly Dictionary<string, List<byte[]>> _files = Directory
        .GetFiles(firstCopy)
        .ToDictionary(static file => Path.GetFileName(file), static List<byte[]> (file) => [File.ReadAllBytes(file)]);

    private readonly HashSet<string> _unsyncedNames = [];

    /// <summary>The arguments of strace for the lines that <see cref="Follow"/> reads.</summary>
    public static string[] Arguments { get; } =
        "-f --seccomp-bpf -z -y -xx -s 9999999 -e trace=openat,write,pwrite64,ftruncate,fsync,fdatasync".Split(' ');

    /// <summary>Returns the path of the file on which a line of the trace works.</summary>
    public static string PathIn(string line) =>
        Descriptor().Matches(line) is [.., var last] ? Encoding.UTF8.GetString(Decode(last.Groups[1].Value)) : "";

    /// <summary>Takes the next line of the trace. Returns false if it does not concern the folder.</summary>
    public bool Follow(string line)
    {
        string path = PathIn(line);
        string call = Call().Match(line).Groups[1].Value;
        if (path == folder && call == "fsync")
        {
            _unsyncedNames.Clear();
            return true;
        }

        if (Path.GetDirectoryName(path) != folder)
        {
            return false;
        }

        string name = Path.GetFileName(path);
        if (
            _files.TryAdd(
                name,
                [
                    [],
                ]
            )
        )
        {
            _unsyncedNames.Add(name);
        }

        List<byte[]> contents = _files[name];
        if (call is "fsync" or "fdatasync")
        {
            contents.RemoveRange(0, contents.Count - 1);
        }
        else if (call != "openat")
        {
            contents.Add(Change(contents[^1], call, line));
        }

        return true;
    }

    /// <summary>Returns the files after a crash.</summary>
    /// <param name="choose">Returns one of so many states of a sector or a name. The state 0 is the synced one.</param>
    public Dictionary<string, byte[]> Crash(Func<int, int> choose) =>
        _files
            .Where(file => !_unsyncedNames.Contains(file.Key) || choose(2) > 0)
            .ToDictionary(static file => file.Key, file => Mix(file.Value, choose));

    private static byte[] Change(byte[] content, string call, string line)
    {
        int lastArgument = int.Parse(LastArgument().Match(line).Groups[1].Value);
        byte[] written = Decode(Written().Match(line).Groups[1].Value);
        int offset = call == "write" ? content.Length : lastArgument;
        byte[] changed = new byte[call == "ftruncate" ? offset : Math.Max(content.Length, offset + written.Length)];
        content.AsSpan(0, Math.Min(content.Length, changed.Length)).CopyTo(changed);
        written.CopyTo(changed, offset);
        return changed;
    }

    private static byte[] Mix(List<byte[]> contents, Func<int, int> choose)
    {
        byte[] mixed = new byte[contents[choose(contents.Count)].Length];
        for (int at = 0; at < mixed.Length; at += SectorBytes)
        {
            byte[] source = contents[choose(contents.Count)];
            int end = Math.Min(at + SectorBytes, Math.Min(source.Length, mixed.Length));
            source.AsSpan(Math.Min(at, end)..end).CopyTo(mixed.AsSpan(at));
        }

        return mixed;
    }

    private static byte[] Decode(string escaped) =>
        Convert.FromHexString(escaped.Replace(@"\x", "", StringComparison.Ordinal));

    [GeneratedRegex(@"^\d+ +(\w+)\(")]
    private static partial Regex Call();

    [GeneratedRegex(@"\d<([\\x0-9a-f]+)>")]
    private static partial Regex Descriptor();

    [GeneratedRegex("\"([^\"]*)\"")]
    private static partial Regex Written();

    [GeneratedRegex(@", (\d+)\) += ")]
    private static partial Regex LastArgument();
}
