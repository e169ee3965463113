using System.Buffers;
using System.Text.Json;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;

namespace Diststore.Fuzz;

/// <summary>Parsers of the files that <c>diststore</c> reads.</summary>
internal static class ClientTargets
{
    /// <summary>A file for <c>diststore import</c>. Its entries survive an export.</summary>
    public static bool ParseImport(byte[] input)
    {
        var lines = new FileLines(new MemoryStream(input), warn: static _ => { });
        bool hasEntry = false;
        try
        {
            while (lines.ReadAsync(CancellationToken.None).AsTask().GetAwaiter().GetResult() is { } line)
            {
                if (Import.Parse(line, lines.LineNumber) is { } entry)
                {
                    hasEntry = true;
                    CheckExport(entry);
                }
            }
        }
        catch (UsageException exception)
        {
            Assert.NotEmpty(exception.Message);
            return false;
        }

        return hasEntry;
    }

    private static void CheckExport(FileEntry entry)
    {
        var info = new EntryInfo
        {
            Key = entry.Key,
            ContentType = entry.ContentType ?? "",
            ExpiresAt = entry.ExpiresAt,
        };
        var exported = new ArrayBufferWriter<byte>();
        using Utf8JsonWriter json = EntryJson.Writer(exported);
        FileEntry.Write(json, exported, new DiststoreEntry(info, entry.Value));
        FileEntry same = Import.Parse(exported.WrittenMemory, 1)!;
        Assert.Equal((entry.Key, entry.ContentType), (same.Key, same.ContentType));
        Assert.Equal(entry.ExpiresAt?.ToUnixTimeMilliseconds(), same.ExpiresAt?.ToUnixTimeMilliseconds());
        Assert.Equal(entry.Value, same.Value);
    }
}
