using System.Buffers;
using System.IO.Pipelines;
using Diststore.Server.Connections.Tls;
using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections;

/// <summary>
/// Wraps the pipes of a connection, and charges its <see cref="NewConnection"/> for the input. Not thread-safe.
/// </summary>
internal sealed class NewConnectionPipe(IDuplexPipe inner, NewConnection connection) : PipeReader, IDuplexPipe
{
    // Kestrel keeps a URL twice, as it came and decoded, with two bytes for each character. In a flood, as much
    // again belongs to evicted requests, which .NET frees only in a full garbage collection.
    private const int MemoryPerByte = 8;

    private readonly PipeReader _input = inner.Input;
    private ReadOnlySequence<byte> _hello; // the part that TLS has not yet consumed
    private ReadOnlySequence<byte> _lastRead;
    private long _chargedBytes; // at the beginning of the input that is not yet consumed

    public NewConnection Connection => connection;

    public PipeReader Input => this;

    public PipeWriter Output => inner.Output;

    /// <summary>Serves a connection with this wrapper as its transport.</summary>
    public static async Task ServeAsync(ConnectionContext context, NewConnection connection, ConnectionDelegate serve)
    {
        IDuplexPipe transport = context.Transport;
        context.Transport = new NewConnectionPipe(transport, connection);
        try
        {
            await serve(context);
        }
        finally
        {
            context.Transport = transport;
        }
    }

    /// <summary>True if <see cref="TryReadHelloAsync"/> has failed only because the client has closed.</summary>
    public bool HasGivenUp { get; private set; }

    /// <summary>
    /// Waits for the <see cref="ClientHello"/>, and keeps it for the next reads. Returns false if the client sends
    /// anything else, or a hello that is too expensive.
    /// </summary>
    public async Task<bool> TryReadHelloAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            ReadResult read = await _input.ReadAsync(cancellationToken);
            ReadOnlySequence<byte> input = read.Buffer;
            ChargeUnseen(input, memoryPerByte: 1);
            int length = ClientHello.LengthOf(input);
            if (read.IsCompleted || length > ClientHello.MaxBytes)
            {
                HasGivenUp = length <= ClientHello.MaxBytes;
                _input.AdvanceTo(input.End);
                return false;
            }

            if (input.Length >= length)
            {
                byte[] hello = input.Slice(0, length).ToArray();
                _hello = new ReadOnlySequence<byte>(hello);
                _chargedBytes = 0;
                _input.AdvanceTo(input.GetPosition(length));
                return ClientHello.IsCheap(hello);
            }

            _input.AdvanceTo(input.Start, input.End);
        }
    }

    /// <summary>
    /// Returns true if the client neither closes nor sends more than its hello until a token is cancelled. If no read
    /// watched the connection, the transport of Orleans would buffer without a limit.
    /// </summary>
    public async Task<bool> StaysSilentUntilAsync(CancellationToken end)
    {
        await using CancellationTokenRegistration onEnd = end.Register(_input.CancelPendingRead);
        ReadResult read = await _input.ReadAsync(CancellationToken.None);
        bool isSilent = read.Buffer.IsEmpty && !read.IsCompleted;
        _input.AdvanceTo(read.Buffer.End);
        return isSilent;
    }

    public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        if (!_hello.IsEmpty)
        {
            return ValueTask.FromResult(new ReadResult(_hello, isCanceled: false, isCompleted: false));
        }

        if (connection.IsEvicted)
        {
            return ValueTask.FromException<ReadResult>(new ConnectionAbortedException("the connection was evicted"));
        }

        return connection.IsCounted ? ReadNewAsync(cancellationToken) : _input.ReadAsync(cancellationToken);
    }

    public override bool TryRead(out ReadResult result)
    {
        if (!_hello.IsEmpty)
        {
            result = new ReadResult(_hello, isCanceled: false, isCompleted: false);
            return true;
        }

        bool hasRead = _input.TryRead(out result);
        _lastRead = result.Buffer;
        return hasRead;
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        if (!_hello.IsEmpty)
        {
            _hello = _hello.Slice(consumed);
            return;
        }

        if (connection.IsCounted)
        {
            ChargeUnseen(_lastRead.Slice(0, examined), MemoryPerByte);
            _chargedBytes -= _lastRead.Slice(0, consumed).Length;
        }

        _input.AdvanceTo(consumed, examined);
    }

    public override void CancelPendingRead() => _input.CancelPendingRead();

    public override void Complete(Exception? exception = null) => _input.Complete(exception);

    private async ValueTask<ReadResult> ReadNewAsync(CancellationToken cancellationToken)
    {
        ReadResult read = await _input.ReadAsync(cancellationToken);
        _lastRead = read.Buffer;
        return read;
    }

    private void ChargeUnseen(in ReadOnlySequence<byte> input, int memoryPerByte)
    {
        long unseenBytes = Math.Max(0, input.Length - _chargedBytes);
        _chargedBytes += unseenBytes;
        connection.Charge(unseenBytes * memoryPerByte);
    }
}
