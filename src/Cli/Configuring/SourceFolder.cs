using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Core.Formats;

namespace Diststore.Cli.Configuring;

/// <summary>Reads a folder as entries: a file's path is its key.</summary>
internal static class SourceFolder
{
    private const string JsonEnding = ".json";
    private const int MaxDepth = 32; // ends a loop of symbolic links

    /// <summary>Returns the entries by their keys.</summary>
    /// <exception cref="UsageException">A file cannot be stored. The message names it.</exception>
    public static Dictionary<string, FileEntry?> Read(string folder, string prefix)
    {
        if (!Directory.Exists(folder))
        {
            throw new UsageException($"{folder} is not a folder");
        }

        Dictionary<string, FileEntry?> entries = [];
        Add(folder, prefix, depth: 0);
        return entries;

        void Add(string path, string key, int depth)
        {
            if (!Directory.Exists(path))
            {
                FileEntry entry = ReadFile(path, key);
                Require(entries.TryAdd(entry.Key, entry), path, $"has the same key as another file: {entry.Key}");
                return;
            }

            Require(depth < MaxDepth, path, "is nested too deeply, or is in a loop of links");
            foreach (string child in Directory.GetFileSystemEntries(path))
            {
                if (Path.GetFileName(child) is [not '.', ..] name)
                {
                    Add(child, depth == 0 ? key + name : $"{key}/{name}", depth + 1);
                }
            }
        }
    }

    private static FileEntry ReadFile(string path, string key)
    {
        Require(FileNames.IsRegularOrNew(path), path, "is not a regular file");
        const int MaxBytes = ImportPipeline.PutThresholdBytes;
        Require(new FileInfo(FileNames.FollowLinks(path)).Length <= MaxBytes, path, $"has more than {MaxBytes} bytes");
        byte[] bytes = File.ReadAllBytes(path);
        if (key.EndsWith(JsonEnding, StringComparison.OrdinalIgnoreCase))
        {
            byte[] json = Encoding.UTF8.GetBytes(ConfigurationValues.ReadJson(path, bytes));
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
}
