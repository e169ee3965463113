using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Transfer;

/// <summary>Imports a file.</summary>
/// <param name="client">The cluster.</param>
/// <param name="lines">The lines to import.</param>
/// <param name="connections">The number of concurrent transactions.</param>
internal sealed class Import(DiststoreClient client, FileLines lines, int connections)
{
    public long StoredCount { get; private set; }

    /// <summary>The number of entries that were skipped, because they had expired.</summary>
    public long ExpiredCount { get; private set; }

    /// <summary>Parses a line. Returns null for a blank line.</summary>
    /// <exception cref="UsageException">The line is invalid. The message has the line number.</exception>
    public static FileEntry? Parse(ReadOnlyMemory<byte> line, long number)
    {
        try
        {
            return line.Span.Trim(" \t\r"u8).IsEmpty ? null : FileEntry.Parse(line);
        }
        catch (UsageException e)
        {
            throw new UsageException($"line {number}: {e.Message}");
        }
    }

    /// <summary>Imports all lines up to the first invalid one.</summary>
    /// <exception cref="UsageException">A line is invalid. Only the lines before it are stored.</exception>
    /// <exception cref="CommandFailedException">The server rejected a line.</exception>
    /// <exception cref="DiststoreException">The import was interrupted.</exception>
    public async Task RunAsync(ProgressLine progress, CancellationToken cancellationToken)
    {
        await using var pipeline = new ImportPipeline(client, connections);
        try
        {
            await AddLinesAsync(pipeline, progress, cancellationToken);
            await pipeline.FlushAsync(cancellationToken);
        }
        catch (UsageException)
        {
            // A line is invalid. Store the lines before it, which may still be in the pipeline.
            await pipeline.FlushAsync(cancellationToken);
            throw;
        }
        finally
        {
            StoredCount = pipeline.StoredCount;
        }
    }

    private async Task AddLinesAsync(
        ImportPipeline pipeline,
        ProgressLine progress,
        CancellationToken cancellationToken
    )
    {
        DateTimeOffset? now = null;
        while (await lines.ReadAsync(cancellationToken) is { } line)
        {
            FileEntry? entry = Parse(line, lines.LineNumber);
            if (entry?.ExpiresAt is not null)
            {
                // If this machine's clock is ahead, it would skip live keys.
                now ??= await client.Cluster.GetTimeAsync(cancellationToken);
            }

            if (entry?.ExpiresAt <= now)
            {
                ExpiredCount++;
            }
            else if (entry is not null)
            {
                await pipeline.AddAsync(new ImportLine(lines.LineNumber, entry), cancellationToken);
                progress.ReportKeys(pipeline.StoredCount);
            }
        }
    }
}
