using System.Buffers;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;

namespace Diststore.Server.Http.Changes;

/// <summary>
/// The result of one read of changes: a page of changes, or a failure. All streams with the same position and filter
/// share the instance.
/// </summary>
internal sealed class FeedPage
{
    // The size of a formatted change without its key, media type and value.
    private const int FormatOverheadBytes = 256;

    // A page can be formatted twice: as server-sent events, and as lines of JSON.
    private const int FormatCount = 2;

    private readonly Dictionary<ChangeFormat, Task<FormattedPage>> _formatted = []; // also serves as the lock

    /// <summary>Creates a page.</summary>
    public FeedPage(FeedPoint from, ChangesResult result, long readStartedAt)
    {
        From = from;
        Result = result;
        ReadStartedAt = readStartedAt;
        Bytes = BytesOf(result);
        RetainedListNode = new LinkedListNode<FeedPage>(this);
    }

    /// <summary>The position and the filter of the read.</summary>
    public FeedPoint From { get; }

    /// <summary>The changes that were read, or the failure.</summary>
    public ChangesResult Result { get; }

    /// <summary>
    /// The <see cref="TimeProvider"/> timestamp at which the read began.
    /// </summary>
    public long ReadStartedAt { get; }

    /// <summary>The maximum memory of the page, in bytes: its entries, and their text in both formats.</summary>
    public long Bytes { get; }

    /// <summary>
    /// The entry of this page in the list of pages without holders that <see cref="ChangePageCache"/> retains.
    /// </summary>
    public LinkedListNode<FeedPage> RetainedListNode { get; }

    /// <summary>
    /// True if the read has scanned the log, or found a change, beyond the position at which it began.
    /// </summary>
    public bool AdvancesPosition => Result.Through > From.Since.Position || Result.Last > From.Since.Position;

    /// <summary>The number of streams that hold the page. Guarded by the cache's lock.</summary>
    public int Holders { get; set; }

    /// <summary>
    /// The number of holders that the cache has not evicted (ended) to free memory. Guarded by the cache's lock.
    /// </summary>
    public int ActiveHolders { get; set; }

    /// <summary>The timestamp at which the last holder released the page. Guarded by the cache's lock.</summary>
    public long ReleasedAt { get; set; }

    /// <summary>Returns the formatted changes. The first call formats them.</summary>
    public Task<FormattedPage> FormatAsync(ChangeFormat format)
    {
        TaskCompletionSource<FormattedPage> formatted;
        lock (_formatted)
        {
            if (_formatted.TryGetValue(format, out Task<FormattedPage>? earlier))
            {
                return earlier;
            }

            formatted = new TaskCompletionSource<FormattedPage>(TaskCreationOptions.RunContinuationsAsynchronously);
            _formatted[format] = formatted.Task;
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
            long formattedBytes = FormattedBytes(entry.Key, entry.Format, entry.Value?.Length ?? 0);
            bytes += entry.SizeBytes + (FormatCount * formattedBytes);
        }

        foreach (EntryHead head in result.Heads ?? [])
        {
            long formattedBytes = FormattedBytes(head.Key, head.Format, valueBytes: 0);
            bytes += head.SizeBytes + (FormatCount * formattedBytes);
        }

        return bytes;
    }

    private static long FormattedBytes(string key, ValueFormat format, int valueBytes)
    {
        long maxKeyBytes = 3L * key.Length; // as UTF-8
        long base64Bytes = valueBytes * 4L / 3;
        long bytes = FormatOverheadBytes + maxKeyBytes + KnownHeaders.MediaTypeOf(format).Length + base64Bytes;

        // A paged key has an error in the place of its value, which names the key again.
        return format.Tree is null ? bytes : 2 * bytes;
    }
}

/// <summary>The position and the filter of a read.</summary>
internal readonly record struct FeedPoint(ResumeToken Since, ChangeFilter Filter);

/// <summary>The formatted changes of a page.</summary>
internal sealed class FormattedPage
{
    private readonly ChunkedBuffer _text = new();
    private readonly (ResumeToken Id, long End)[] _changes; // End is the offset in _text after the change

    private FormattedPage(int count) => _changes = new (ResumeToken, long)[count];

    /// <summary>The number of changes.</summary>
    public int Count => _changes.Length;

    public static FormattedPage Of(ChangesResult result, ChangeFormat format)
    {
        var page = new FormattedPage(result.Count);
        for (int i = 0; i < result.Count; i++)
        {
            // If the filter omits values, the result has Heads (entries without their values) instead of Entries.
            EntryHead head = result.Heads?[i] ?? EntryHead.Of(result.Entries[i]);
            byte[]? value = result.Heads is null ? result.Entries[i].Value : null;
            ResumeToken token = result.TokenAt(head.Version);
            format.Write(page._text, head, value, token);
            page._changes[i] = (token, page._text.Length);
        }

        return page;
    }

    /// <summary>Returns the id of a change, which is the change's resume token.</summary>
    public ResumeToken IdOf(int index) => _changes[index].Id;

    /// <summary>Sends one change.</summary>
    public async ValueTask SendAsync(int index, StreamSink sink)
    {
        long at = index == 0 ? 0 : _changes[index - 1].End;
        while (at < _changes[index].End)
        {
            ReadOnlyMemory<byte> chunk = _text.Slice(at, _changes[index].End);
            await sink.WriteAsync(chunk);
            at += chunk.Length;
        }
    }
}

/// <summary>A buffer that grows in chunks, each small enough to stay out of the large object heap.</summary>
internal sealed class ChunkedBuffer : IBufferWriter<byte>
{
    /// <summary>The maximum length of a chunk and of a size hint.</summary>
    public const int MaxChunkBytes = 64 * 1024;

    private const int FirstChunkBytes = 1024;

    private readonly List<(long Start, byte[] Bytes)> _chunks = [];
    private int _usedInLast; // bytes

    public long Length => _chunks.Count == 0 ? 0 : _chunks[^1].Start + _usedInLast;

    public void Advance(int count) => _usedInLast += count;

    public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(sizeHint, MaxChunkBytes);
        int freeBytes = _chunks.Count == 0 ? 0 : _chunks[^1].Bytes.Length - _usedInLast;
        if (freeBytes < Math.Max(sizeHint, 1))
        {
            long length = Length;

            // The new chunk is as long as all earlier data together. So the capacity doubles with each chunk, until a
            // chunk has MaxChunkBytes.
            long size = Math.Clamp(length, Math.Max(sizeHint, FirstChunkBytes), MaxChunkBytes);
            _chunks.Add((length, new byte[size]));
            _usedInLast = 0;
        }

        return _chunks[^1].Bytes.AsMemory(_usedInLast);
    }

    /// <summary>
    /// Returns the bytes from <paramref name="start"/> up to <paramref name="end"/>, or only up to the end of the chunk
    /// that contains <paramref name="start"/>.
    /// </summary>
    public ReadOnlyMemory<byte> Slice(long start, long end)
    {
        int index = IndexOfChunkAt(start);
        (long chunkStart, byte[] bytes) = _chunks[index];
        bool isLast = index == _chunks.Count - 1;
        long stop = isLast ? end : Math.Min(end, _chunks[index + 1].Start);
        return bytes.AsMemory((int)(start - chunkStart), (int)(stop - start));
    }

    // A binary search for the last chunk that starts at or before the offset.
    private int IndexOfChunkAt(long offset)
    {
        int low = 0;
        int high = _chunks.Count - 1;
        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            if (_chunks[middle].Start <= offset)
            {
                low = middle;
            }
            else
            {
                high = middle - 1;
            }
        }

        return low;
    }
}
