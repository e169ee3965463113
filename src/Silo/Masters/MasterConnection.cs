using System.Buffers;
using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.IO.Pipelines;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;
using Microsoft.AspNetCore.Connections;
using Orleans.Serialization;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Silo.Masters;

/// <summary>What a message between the masters asks for.</summary>
internal enum MasterCall : byte
{
    /// <summary>A <see cref="ReplicateRequest"/>; the reply is a <see cref="ReplicateReply"/>.</summary>
    Replicate = 1,

    /// <summary>A <see cref="ConfirmRequest"/>; the reply is a <see cref="MasterReply"/>.</summary>
    Confirm = 2,
}

/// <summary>
/// One end of a connection between the masters. It carries the calls that writes and strong reads wait for. A grain
/// call changes threads about five times at each end; here, the thread that reads a message runs the node.
/// <code>
/// both: "DSM1", then messages
/// message: length of the rest (4 bytes, little-endian), number of the call (4), MasterCall (1), content
/// </code>
/// The content is serialized by Orleans. A reply has the number and the kind of its call.
/// </summary>
/// <param name="connection">The connection, after its handshake.</param>
/// <param name="serializer">Serializes the messages.</param>
/// <param name="time">The clock.</param>
internal sealed class MasterConnection(ConnectionContext connection, Serializer serializer, TimeProvider time)
{
    /// <summary>The maximum size of a message, in bytes. The connection ends at a longer one.</summary>
    public const int MaxMessageBytes = 256 << 10;

    /// <summary>
    /// The maximum number of calls that are not answered yet. Further calls fail. If they arrive anyway, the connection
    /// ends.
    /// </summary>
    public const int MaxCalls = 64;

    // Of messages that wait while others are being written. Beyond it, the other end does not read, and the connection
    // ends.
    private const int MaxWaitingBytes = 4 * MaxMessageBytes;

    private const int HeaderBytes = 9;

    private readonly IDuplexPipe _transport = connection.Transport; // later, the property can be the one below TLS
    private readonly ConcurrentDictionary<int, PendingCall> _calls = new();
    private readonly Lock _sending = new();

    // Of one message; guarded by _sending, like the next ones.
    private readonly ArrayBufferWriter<byte> _content = new();
    private ArrayBufferWriter<byte> _next = new(); // messages for the next write
    private ArrayBufferWriter<byte> _current = new(); // messages that are being written
    private bool _isWriting;
    private volatile bool _hasEnded; // connection.ConnectionClosed follows later
    private int _lastCall; // node scheduler only
    private int _waiting; // calls without a reply; interlocked
    private long _waitingSince;

    /// <summary>What both ends send first.</summary>
    public static ReadOnlySpan<byte> Magic => "DSM1"u8;

    /// <summary>Whether the connection is open.</summary>
    public bool IsOpen => !_hasEnded && !connection.ConnectionClosed.IsCancellationRequested;

    /// <summary>
    /// Since when calls wait without any reply, as a timestamp; <see langword="null"/> if none waits.
    /// </summary>
    public long? WaitingSince => Volatile.Read(ref _waiting) > 0 ? Volatile.Read(ref _waitingSince) : null;

    /// <summary>Calls the other end. Node scheduler only.</summary>
    /// <exception cref="IOException">
    /// The connection has ended, and the outcome is unknown. Or too many calls wait.
    /// </exception>
    public Task<TReply> CallAsync<TRequest, TReply>(MasterCall kind, TRequest request)
    {
        if (Volatile.Read(ref _waiting) >= MaxCalls)
        {
            return Task.FromException<TReply>(
                new IOException($"{MaxCalls} calls on the connection between the masters wait for replies")
            );
        }

        var call = new PendingCall<TReply>();
        int number = ++_lastCall;
        if (Interlocked.Increment(ref _waiting) == 1)
        {
            Volatile.Write(ref _waitingSince, time.GetTimestamp());
        }

        _calls[number] = call;
        Send(number, kind, request);
        if (!IsOpen)
        {
            EndCalls(); // the reader may have ended before this call was added
        }

        return call.Task;
    }

    /// <summary>Reads replies until the connection ends.</summary>
    public async Task ReadRepliesAsync()
    {
        try
        {
            await ReadAsync(
                (number, _, content) =>
                {
                    if (_calls.TryGetValue(number, out PendingCall? call))
                    {
                        call.Read(serializer, content); // if this throws, the call ends with the connection
                        _calls.TryRemove(number, out PendingCall? _);
                        Volatile.Write(ref _waitingSince, time.GetTimestamp());
                        Interlocked.Decrement(ref _waiting);
                        call.Complete();
                    }
                }
            );
        }
        finally
        {
            _hasEnded = true;
            Abort("the connection between the masters ends");
            EndCalls();
        }
    }

    /// <summary>Answers calls until the connection ends.</summary>
    /// <param name="node">Returns the node of this process.</param>
    public async Task ServeAsync(Func<Node> node)
    {
        int active = 0;
        try
        {
            await ReadAsync(Handle);
        }
        finally
        {
            // Otherwise its end waits until the caller has read all replies.
            Abort("the connection between the masters ends");
        }

        void Handle(int number, MasterCall kind, ReadOnlySequence<byte> content)
        {
            if (Interlocked.Increment(ref active) > MaxCalls)
            {
                throw new InvalidDataException("too many calls");
            }

            Task answered = kind switch
            {
                MasterCall.Replicate => node()
                    .ReplicateAsync(serializer.Deserialize<ReplicateRequest>(content)!, reply =>
                        Answer(number, kind, reply)
                    ),
                MasterCall.Confirm => node()
                    .ConfirmEpochAsync(serializer.Deserialize<ConfirmRequest>(content)!, reply =>
                        Answer(number, kind, reply)
                    ),
                _ => throw new InvalidDataException($"unknown call {kind}"),
            };

            // Without a reply the caller makes a grain call, which reports the error.
            answered.ContinueWith(
                failed =>
                    Abort($"the node could not answer: {failed.Exception?.InnerException?.Message ?? "it stops"}"),
                CancellationToken.None,
                TaskContinuationOptions.NotOnRanToCompletion | TaskContinuationOptions.ExecuteSynchronously,
                TaskScheduler.Default
            );
        }

        void Answer<T>(int number, MasterCall kind, T reply)
        {
            Interlocked.Decrement(ref active);
            Send(number, kind, reply);
        }
    }

    /// <summary>Ends the connection.</summary>
    public void Abort(string reason) => connection.Abort(new ConnectionAbortedException(reason));

    private void Send<T>(int number, MasterCall kind, T message)
    {
        bool isFull,
            isWriting;
        lock (_sending)
        {
            (isFull, isWriting) = (_next.WrittenCount > MaxWaitingBytes, _isWriting);
            if (!isFull)
            {
                Add(number, kind, message);
                _isWriting = true;
            }
        }

        if (isFull)
        {
            Abort("the other end does not read");
        }
        else if (!isWriting)
        {
            _ = WriteAsync();
        }
    }

    private void Add<T>(int number, MasterCall kind, T message)
    {
        _content.ResetWrittenCount();
        serializer.Serialize(message, _content);
        Span<byte> header = _next.GetSpan(HeaderBytes);
        BinaryPrimitives.WriteInt32LittleEndian(header, HeaderBytes - sizeof(int) + _content.WrittenCount);
        BinaryPrimitives.WriteInt32LittleEndian(header[4..], number);
        header[8] = (byte)kind;
        _next.Advance(HeaderBytes);
        _next.Write(_content.WrittenSpan);
    }

    // Writes all messages, also those that are added meanwhile.
    private async Task WriteAsync()
    {
        try
        {
            while (TakeMessages() is { Length: > 0 } messages)
            {
                await _transport.Output.WriteAsync(messages);
            }
        }
        catch (Exception exception)
            when (exception is IOException or OperationCanceledException or InvalidOperationException)
        {
            Abort($"sending failed: {exception.Message}"); // the pipe may be closed already
        }
    }

    private ReadOnlyMemory<byte> TakeMessages()
    {
        lock (_sending)
        {
            (_current, _next) = (_next, _current);
            _next.ResetWrittenCount();
            _isWriting = _current.WrittenCount > 0;
            return _current.WrittenMemory;
        }
    }

    private async Task ReadAsync(Action<int, MasterCall, ReadOnlySequence<byte>> handle)
    {
        PipeReader input = _transport.Input;
        while (true)
        {
            ReadResult read = await input.ReadAsync();
            ReadOnlySequence<byte> rest = read.Buffer;
            while (TryTake(ref rest, out int number, out MasterCall kind, out ReadOnlySequence<byte> content))
            {
                handle(number, kind, content);
            }

            input.AdvanceTo(rest.Start, rest.End);
            if (read.IsCompleted || read.IsCanceled)
            {
                return;
            }
        }
    }

    // Takes a message from the start of the bytes, if it has arrived.
    private static bool TryTake(
        ref ReadOnlySequence<byte> bytes,
        out int number,
        out MasterCall kind,
        out ReadOnlySequence<byte> content
    )
    {
        (number, kind, content) = (0, default, default);
        if (bytes.Length < HeaderBytes)
        {
            return false;
        }

        Span<byte> header = stackalloc byte[HeaderBytes];
        bytes.Slice(0, HeaderBytes).CopyTo(header);
        int all = sizeof(int) + BinaryPrimitives.ReadInt32LittleEndian(header);
        if (all is < HeaderBytes or > MaxMessageBytes)
        {
            throw new InvalidDataException($"a message of {all} bytes");
        }

        if (bytes.Length < all)
        {
            return false;
        }

        (number, kind) = (BinaryPrimitives.ReadInt32LittleEndian(header[4..]), (MasterCall)header[8]);
        content = bytes.Slice(HeaderBytes, all - HeaderBytes);
        bytes = bytes.Slice(all);
        return true;
    }

    private void EndCalls()
    {
        foreach (int number in _calls.Keys)
        {
            if (_calls.TryRemove(number, out PendingCall? call))
            {
                call.End();
            }
        }
    }

    private abstract class PendingCall
    {
        public abstract void Read(Serializer serializer, ReadOnlySequence<byte> content);

        public abstract void Complete();

        public abstract void End();
    }

    // Continuations run on the reader's thread. It may run the node, which awaits them.
    private sealed class PendingCall<T> : PendingCall
    {
        private readonly TaskCompletionSource<T> _reply = new();
        private T? _content;

        public Task<T> Task => _reply.Task;

        public override void Read(Serializer serializer, ReadOnlySequence<byte> content) =>
            _content = serializer.Deserialize<T>(content);

        public override void Complete()
        {
            bool before = NodeScheduler.LendThread();
            _reply.TrySetResult(_content!);
            NodeScheduler.LendThread(before);
        }

        public override void End() =>
            _reply.TrySetException(new IOException("the connection between the masters has ended"));
    }
}
