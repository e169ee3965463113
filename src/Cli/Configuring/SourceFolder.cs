using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Core.Formats;

namespace Diststore.Cli.Configuring;

/// <summary>A folder as entries: a file's path is its key.</summary>
internal sealed class SourceFolder
{
    private const string JsonEnding = ".json";
    private const int MaxDepth = 32; // ends a loop of links to folders
    private const int MaxLinks = 40; // in one path, as on Linux

    private readonly string _prefix;
    private readonly string _top; // no link may leave this folder
    private readonly List<string> _emptyPrefixes = [];

    /// <exception cref="UsageException">A file cannot be stored. The message names it.</exception>
    public SourceFolder(string folder, string prefix)
    {
        Require(Directory.Exists(folder), folder, "is not a folder");
        _prefix = prefix;
        RealPath = Resolve(Path.Combine(Environment.CurrentDirectory, folder), out string? checkoutOfLink);
        _top = checkoutOfLink ?? Checkout.FindTop(RealPath) ?? RealPath;
        if (checkoutOfLink is not null)
        {
            RequireInside(folder, RealPath);
        }

        AddFolder(folder, RealPath, prefix, depth: 0);
    }

    /// <summary>The folder's path without links.</summary>
    public string RealPath { get; }

    /// <summary>The entries by their keys.</summary>
    public Dictionary<string, FileEntry?> Entries { get; } = [];

    /// <summary>The files and folders whose names begin with a dot.</summary>
    public List<string> Skipped { get; } = [];

    /// <summary>The targets of links that lie elsewhere in the checkout.</summary>
    public HashSet<string> LinkedOutside { get; } = [];

    /// <summary>Refuses a prefix such as config/shop, which would also select the keys of config/shopping/.</summary>
    /// <exception cref="UsageException">The prefix does not end like a folder.</exception>
    public static void CheckPrefix(string prefix)
    {
        if (prefix is not [.., '/' or ':' or '.'])
        {
            throw new UsageException($"--prefix must end with a slash, a colon or a dot, such as '{prefix}/'");
        }
    }

    /// <summary>Returns whether a key lies below a folder without files, such as a submodule that a clone lacks.</summary>
    public bool IsInEmptyFolder(string key) =>
        _emptyPrefixes.Exists(prefix => key.StartsWith(prefix, StringComparison.Ordinal));

    /// <summary>Returns whether the file of a key would be skipped.</summary>
    public bool IsSkipped(string key) => $"/{key[_prefix.Length..]}".Contains("/.", StringComparison.Ordinal);

    // A link's ".." leaves the folder that the path has really reached, so Path.GetFullPath would be wrong. Also
    // returns the top of the first checkout in which it has followed a link.
    private static string Resolve(string path, out string? checkoutOfLink)
    {
        checkoutOfLink = null;
        string real = "";
        var rest = new Stack<string>();
        Enter(path);
        for (int links = 0; rest.TryPop(out string? name); )
        {
            string next = Path.GetFullPath(Path.Combine(real, name));
            if (new FileInfo(next).LinkTarget is { } target)
            {
                links++;
                Require(links <= MaxLinks, path, "is in a loop of links");
                checkoutOfLink ??= Checkout.FindTop(real);
                Enter(target);
            }
            else
            {
                real = next;
            }
        }

        return real;

        void Enter(string target)
        {
            string root = Path.GetPathRoot(target) ?? "";
            real = root == "" ? real : root;
            char[] separators = [Path.DirectorySeparatorChar, Path.AltDirectorySeparatorChar];
            Array.ForEach(
                [.. target[root.Length..].Split(separators, StringSplitOptions.RemoveEmptyEntries).Reverse()],
                rest.Push
            );
        }
    }

    private static FileEntry ReadFile(string path, string real, string key)
    {
        Require(File.Exists(real), path, "is a link to nothing, or has a name that is not UTF-8");
        Require(FileNames.IsRegularOrNew(real), path, "is not a regular file");
        const int MaxBytes = ImportPipeline.PutThresholdBytes;
        Require(new FileInfo(real).Length <= MaxBytes, path, $"has more than {MaxBytes} bytes");
        byte[] bytes = File.ReadAllBytes(real);
        if (key.EndsWith(JsonEnding, StringComparison.OrdinalIgnoreCase))
        {
            byte[] json = StrictJson.Of(ConfigurationValues.ReadJson(path, bytes));
            return new FileEntry(key[..^JsonEnding.Length], json, MediaTypes.Json, ExpiresAt: null);
        }

        if (ReadOnlyLine(bytes) is { } line)
        {
            return new FileEntry(key, Encoding.UTF8.GetBytes(line), MediaTypes.Text, ExpiresAt: null);
        }

        return new FileEntry(key, bytes, MediaTypes.Of(bytes), ExpiresAt: null);
    }

    // Returns null unless the bytes are a text of one line.
    private static string? ReadOnlyLine(byte[] bytes)
    {
        try
        {
            string line = TextBytes.Decode(bytes) switch
            {
                [.. var start, '\r', '\n'] => start,
                [.. var start, '\n'] => start,
                var whole => whole,
            };
            return line.Any(static c => c == '\uFFFD' || (char.IsControl(c) && c != '\t')) ? null : line;
        }
        catch (DecoderFallbackException)
        {
            return null; // a binary file
        }
    }

    private static void Require(bool condition, string path, string otherwise)
    {
        if (!condition)
        {
            throw new UsageException($"{path} {otherwise}");
        }
    }

    // The path is the user's name for the folder.
    private void AddFolder(string path, string real, string prefix, int depth)
    {
        Require(depth < MaxDepth, path, "is nested too deeply, or is in a loop of links");
        int entriesBefore = Entries.Count;
        foreach (FileSystemInfo item in new DirectoryInfo(real).GetFileSystemInfos())
        {
            string child = Path.Combine(path, item.Name);
            if (item.Name.StartsWith('.'))
            {
                Skipped.Add(child);
                continue;
            }

            string target = item.LinkTarget is null ? item.FullName : Follow(child, item.FullName);
            if (Directory.Exists(target))
            {
                AddFolder(child, target, $"{prefix}{item.Name}/", depth + 1);
                continue;
            }

            FileEntry entry = ReadFile(child, target, prefix + item.Name);
            Require(Entries.TryAdd(entry.Key, entry), child, $"has the same key as another file: {entry.Key}");
        }

        if (Entries.Count == entriesBefore)
        {
            _emptyPrefixes.Add(prefix);
        }
    }

    private string Follow(string path, string link)
    {
        string target = Resolve(link, out _);
        RequireInside(path, target);
        if (!target.StartsWith(RealPath + Path.DirectorySeparatorChar, StringComparison.Ordinal))
        {
            LinkedOutside.Add(target);
        }

        return target;
    }

    // Otherwise a pull request could make the job that deploys it print and store that job's secrets, such as those in .git
    // or .env. Kubernetes mounts its files through folders such as ..data.
    private void RequireInside(string path, string target)
    {
        string relative = Path.GetRelativePath(_top, target);
        bool isInside =
            !Path.IsPathRooted(relative)
            && !relative.Split(Path.DirectorySeparatorChar).Any(static name => name is ".." or ['.', not '.', ..]);
        Require(isInside, path, $"is a link to something outside of {_top}, or to a name that begins with a dot");
    }
}
