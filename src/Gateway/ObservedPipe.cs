using System.IO.Pipelines;

namespace Diststore.Gateway;

/// <summary>Wraps the pipes of a connection, and calls <paramref name="onRead"/> after each read of input.</summary>
internal sealed class ObservedPipe(IDuplexPipe inner, Action onRead) : PipeReader, IDuplexPipe
{
    public PipeReader Input => this;

    public PipeWriter Output => inner.Output;

    public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default) =>
        inner.Input.ReadAsync(cancellationToken);

    public override bool TryRead(out ReadResult result) => inner.Input.TryRead(out result);

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        onRead();
        inner.Input.AdvanceTo(consumed, examined);
    }

    public override void CancelPendingRead() => inner.Input.CancelPendingRead();

    public override void Complete(Exception? exception = null) => inner.Input.Complete(exception);
}
