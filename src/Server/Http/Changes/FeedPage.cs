using System.Buffers;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;

namespace Diststore.Server.Http.Changes;

/// <summary>A result of the store, shared by all streams that read the same changes.</summary>
internal sealed class FeedPage
{
    // A formatted change without its key, media type and value.
    private const int FormatOverheadBytes = 256;

    private readonly Lock _gate = new();
    private TaskCompletionSource<FormattedPage>? _events; // guarded by _gate
    private TaskCompletionSource<FormattedPage>? _lines; // guarded by _gate

    /// <summary>Creates a page. <paramref name="readAt"/> is the timestamp at which the read began.</summary>
    public FeedPage(FeedPoint from, ChangesResult result, long readAt)
    {
        From = from;
        Result = result;
        ReadAt = readAt;
        Bytes = BytesOf(result);
        Node = new LinkedListNode<FeedPage>(this);
    }

    /// <summary>The position and the filter of the read.</summary>
    public FeedPoint From { get; }

    /// <summary>The result of the store.</summary>
    public ChangesResult Result { get; }

    /// <summary>The timestamp at which the read began.</summary>
    public long ReadAt { get; }

    /// <summary>The maximum memory of the page, in bytes: the entries and both formats.</summary>
    public long Bytes { get; }

    /// <summary>The node in the cache's list of released pages.</summary>
    public LinkedListNode<FeedPage> Node { get; }

    /// <summary>Whether the page moves a stream forward.</summary>
    public bool AdvancesPosition => Result.Through > From.Since.Position || Result.Last > From.Since.Position;

    /// <summary>The number of streams that hold the page. Guarded by the cache's lock.</summary>
    public int Holders { get; set; }

    /// <summary>The number of holders that are not evicted. Guarded by the cache's lock.</summary>
    public int ActiveHolders { get; set; }

    /// <summary>The timestamp at which the last holder released the page. Guarded by the cache's lock.</summary>
    public long ReleasedAt { get; set; }

    /// <summary>Returns the formatted changes. The first call formats them.</summary>
    public Task<FormattedPage> FormatAsync(ChangeFormat format)
    {
        TaskCompletionSource<FormattedPage> formatted;
        lock (_gate)
        {
            ref TaskCompletionSource<FormattedPage>? slot = ref (
                format == ChangeFormat.Events ? ref _events : ref _lines
            );
            if (slot is not null)
            {
                return slot.Task;
            }

            slot = formatted = new TaskCompletionSource<FormattedPage>(
                TaskCreationOptions.RunContinuationsAsynchronously
            );
        }

        try
        {
            formatted.SetResult(FormattedPage.Of(Result, format));
        }
        catch (Exception exception)
        {
            formatted.SetException(exception);
        }

        return formatted.Task;
    }

    private static long BytesOf(ChangesResult result)
    {
        long bytes = 0;
        foreach (Entry entry in result.Entries)
        {
            bytes += entry.SizeBytes + (2 * FormattedBytes(entry.Key, entry.ContentType, entry.Value?.Length ?? 0));
        }

        foreach (EntryHead head in result.Heads ?? [])
        {
            bytes += head.SizeBytes + (2 * FormattedBytes(head.Key, head.ContentType, 0));
        }

        return bytes;
    }

    private static long FormattedBytes(string key, string? contentType, int valueBytes) =>
        FormatOverheadBytes + (3L * key.Length) + (contentType?.Length ?? 0) + (valueBytes * 4L / 3);
}

/// <summary>The position and the filter of a read.</summary>
internal readonly record struct FeedPoint(ResumeToken Since, ChangeFilter Filter);

/// <summary>The formatted changes of a page.</summary>
internal sealed class FormattedPage
{
    private readonly Chunks _text = new();
    private readonly (ResumeToken Token, long End)[] _changes;

    private FormattedPage(int count) => _changes = new (ResumeToken, long)[count];

    /// <summary>The number of changes.</summary>
    public int Count => _changes.Length;

    public static FormattedPage Of(ChangesResult result, ChangeFormat format)
    {
        var page = new FormattedPage(result.Count);
        for (int i = 0; i < result.Count; i++)
        {
            EntryHead head = result.Heads?[i] ?? EntryHead.Of(result.Entries[i]);
            ResumeToken token = result.TokenAt(head.Version);
            format.Write(page._text, head, result.Heads is null ? result.Entries[i].Value : null, token);
            page._changes[i] = (token, page._text.Length);
        }

        return page;
    }

    public ResumeToken IdOf(int index) => _changes[index].Token;

    /// <summary>Sends one change.</summary>
    public async ValueTask SendAsync(int index, StreamSink sink)
    {
        long at = index == 0 ? 0 : _changes[index - 1].End;
        while (at < _changes[index].End)
        {
            ReadOnlyMemory<byte> chunk = _text.From(at, _changes[index].End);
            await sink.WriteAsync(chunk);
            at += chunk.Length;
        }
    }
}

/// <summary>A buffer of chunks that are too small for the large object heap.</summary>
internal sealed class Chunks : IBufferWriter<byte>
{
    /// <summary>The maximum length of a chunk and of a size hint.</summary>
    public const int MaxChunkBytes = 64 * 1024;

    private const int FirstChunkBytes = 1024;

    private readonly List<(long Start, byte[] Bytes)> _chunks = [];
    private int _used; // of the last chunk

    public long Length => _chunks.Count == 0 ? 0 : _chunks[^1].Start + _used;

    public void Advance(int count) => _used += count;

    public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(sizeHint, MaxChunkBytes);
        if (_chunks.Count == 0 || _chunks[^1].Bytes.Length - _used < Math.Max(sizeHint, 1))
        {
            long length = Length;
            long size = Math.Clamp(length, Math.Max(sizeHint, FirstChunkBytes), MaxChunkBytes);
            _chunks.Add((length, new byte[size]));
            _used = 0;
        }

        return _chunks[^1].Bytes.AsMemory(_used);
    }

    /// <summary>Returns the bytes from <paramref name="at"/> to the end of their chunk, at most to an end.</summary>
    public ReadOnlyMemory<byte> From(long at, long end)
    {
        int low = 0,
            high = _chunks.Count - 1;
        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            (low, high) = _chunks[middle].Start <= at ? (middle, high) : (low, middle - 1);
        }

        long stop = Math.Min(end, low + 1 < _chunks.Count ? _chunks[low + 1].Start : end);
        return _chunks[low].Bytes.AsMemory((int)(at - _chunks[low].Start), (int)(stop - at));
    }
}
