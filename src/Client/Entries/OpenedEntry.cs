namespace Diststore.Client;

/// <summary>A value that is read as a stream. Dispose it to release its connection.</summary>
public sealed class OpenedEntry : IAsyncDisposable, IDisposable
{
    /// <summary>Creates an entry, for example as the result of a mock.</summary>
    public OpenedEntry(EntryInfo info, Stream content, long offset, long? totalSize)
    {
        Info = info;
        Content = content;
        Offset = offset;
        TotalSize = totalSize;
    }

    /// <summary>The metadata. Its <see cref="EntryInfo.Size"/> is the size of the returned range.</summary>
    public EntryInfo Info { get; }

    /// <summary>
    /// The value or range. If the connection fails or is idle for <see cref="DiststoreClientOptions.Timeout"/>, a read
    /// throws an <see cref="IOException"/>. To continue, open a <see cref="ValueRange"/> that begins at the first
    /// unread byte.
    /// </summary>
    public Stream Content { get; }

    /// <summary>The offset in the whole value at which <see cref="Content"/> begins, in bytes.</summary>
    public long Offset { get; }

    /// <summary>The size of the whole value in bytes, if known.</summary>
    public long? TotalSize { get; }

    /// <inheritdoc/>
    public void Dispose() => Content.Dispose();

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => Content.DisposeAsync();
}
