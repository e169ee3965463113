using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>Makes reads of a blocking stream cancelable. Do not read again after a canceled read.</summary>
internal sealed class CancelableInputStream(Stream stream) : ReadOnlyStream
{
    // ReadAsync reads into this buffer first. A canceled read continues in the background, and must not write to the
    // caller's buffer: the caller may already be using that buffer for something else.
    private readonly byte[] _buffer = new byte[64 * 1024];

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        int max = Math.Min(buffer.Length, _buffer.Length);
        int count = await Task.Run(() => stream.Read(_buffer, 0, max), CancellationToken.None)
            .WaitAsync(cancellationToken);
        _buffer.AsSpan(0, count).CopyTo(buffer.Span);
        return count;
    }

    public override int Read(byte[] buffer, int offset, int count) => stream.Read(buffer, offset, count);

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            stream.Dispose();
        }

        base.Dispose(disposing);
    }
}
