using System.IO.Pipelines;

namespace Diststore.Server.Connections;

/// <summary>The transport of a connection. Counts the bytes that are sent.</summary>
internal sealed class CountedTransport(IDuplexPipe transport, ConnectionStats activity) : IDuplexPipe
{
    public PipeReader Input => transport.Input;

    public PipeWriter Output { get; } = new CountedWriter(transport.Output, activity);

    private sealed class CountedWriter(PipeWriter bytes, ConnectionStats activity) : PipeWriter
    {
        public override bool CanGetUnflushedBytes => bytes.CanGetUnflushedBytes;

        public override long UnflushedBytes => bytes.UnflushedBytes;

        public override void Advance(int count)
        {
            activity.AddBytes(count);
            bytes.Advance(count);
        }

        public override Memory<byte> GetMemory(int sizeHint = 0) => bytes.GetMemory(sizeHint);

        public override Span<byte> GetSpan(int sizeHint = 0) => bytes.GetSpan(sizeHint);

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default) =>
            bytes.FlushAsync(cancellationToken);

        public override void CancelPendingFlush() => bytes.CancelPendingFlush();

        public override void Complete(Exception? exception = null) => bytes.Complete(exception);

        public override ValueTask CompleteAsync(Exception? exception = null) => bytes.CompleteAsync(exception);
    }
}
