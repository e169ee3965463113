using System.Buffers;
using System.CommandLine;
using System.Text.Json;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Exports entries as lines of JSON.</summary>
internal sealed class ExportCommand : ClusterCommand
{
    // Lines are collected until they have this size, and then written to the file together.
    private const int BufferBytes = 256 * 1024;

    private readonly Argument<string?> _file = new("file")
    {
        Description =
            "The file to write. An existing one is replaced once the export is complete. "
            + "Default: standard output, also for -.",
        HelpName = "FILE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<string?> _prefix = new("--prefix")
    {
        Description = "Only keys that begin with this.",
        HelpName = "PREFIX",
    };

    public ExportCommand(SharedOptions shared)
        : base(
            "export",
            "Write keys, values, media types and expiry as lines of JSON for import.",
            shared,
            "diststore export all.jsonl",
            "diststore export --prefix images/ | gzip > images.jsonl.gz"
        )
    {
        AddParameters(_file, _prefix);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string? name = parsed.GetValue(_file);
        string prefix = parsed.GetValue(_prefix) ?? "";
        // An export is not a snapshot. A watch from this position shows all changes that the export may have missed.
        string startPosition = await client.GetPositionAsync(cancellationToken);
        (long Keys, int Code) result;
        Stream? stream = await FileNames.OpenOutputAsync(Terminal, name, cancellationToken);
        if (stream is null)
        {
            // OpenOutputAsync returns null for a regular or new file. Such a file is replaced or created only when the
            // export is complete.
            await using var file = new AtomicFile(name!);
            result = await WriteAsync(client, prefix, file.Content, cancellationToken);
            file.Complete(overwrite: true);
        }
        else if (stream == Terminal.Output)
        {
            // Prints no summary, because the summary would become a part of the export.
            return (await WriteAsync(client, prefix, stream, cancellationToken)).Code;
        }
        else
        {
            await using (stream)
            {
                result = await WriteAsync(client, prefix, stream, cancellationToken);
            }
        }

        await PrintAsync(
            parsed,
            new ExportOutput(result.Keys, startPosition),
            $"{result.Keys}\t{startPosition}",
            $"{result.Keys:N0} keys exported. Changes since the start: diststore watch --since {startPosition}"
        );
        return result.Code;
    }

    private async Task<(long Keys, int Code)> WriteAsync(
        DiststoreClient client,
        string prefix,
        Stream destination,
        CancellationToken cancellationToken
    )
    {
        long keyCount = 0;
        long skippedCount = 0;
        string? firstSkipped = null;
        var selection = KeySelection.Of(prefix);
        using var progress = new ProgressLine(Terminal);
        var buffer = new ArrayBufferWriter<byte>(BufferBytes);
        await using Utf8JsonWriter json = EntryJson.Writer(buffer);
        var options = new ListOptions { Consistency = Consistency.Strong };
        await foreach (DiststoreEntry entry in client.ListEntriesAsync(prefix, options, cancellationToken))
        {
            if (!selection.Includes(entry.Key))
            {
                continue;
            }

            if (CollectionInfo.Of(entry.Info) is not null)
            {
                skippedCount++;
                firstSkipped ??= entry.Key;
                continue;
            }

            FileEntry.Write(json, buffer, entry);
            keyCount++;
            if (buffer.WrittenCount >= BufferBytes)
            {
                await destination.WriteAsync(buffer.WrittenMemory, cancellationToken);
                buffer.ResetWrittenCount();
                progress.ReportKeys(keyCount);
            }
        }

        await destination.WriteAsync(buffer.WrittenMemory, cancellationToken);
        if (firstSkipped is null)
        {
            return (keyCount, ExitCode.Success);
        }

        Terminal.Report(
            $"skipped {skippedCount:N0} Redis collections, such as '{EscapedText.Of(firstSkipped)}'. "
                + "An export holds only strings; use 'diststore backup', "
                + "or 'diststore import redis://... --to redis://...' for a copy"
        );
        return (keyCount, ExitCode.Refused);
    }
}
