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

/// <summary>The kinds of calls on a connection between the masters.</summary>
internal enum MasterCall : byte
{
    /// <summary>A <see cref="ReplicateRequest"/>; the reply is a <see cref="ReplicateReply"/>.</summary>
    Replicate = 1,

    /// <summary>A <see cref="ConfirmRequest"/>; the reply is a <see cref="MasterReply"/>.</summary>
    Confirm = 2,
}

/// <summary>
/// One end of a connection between the masters. It carries the calls that writes and strong reads wait for. A grain
/// call changes threads about five times at each end; here, the thread that reads a message also runs the node's code
/// for it.
/// <code>
/// each end sends: "DSM1", then messages
/// message: length of the rest (4 bytes, little-endian), number of the call (4), MasterCall (1), content
/// </code>
/// The content is serialized by Orleans. A reply has the number and the kind of its call.
/// </summary>
/// <param name="connection">The connection, after its handshake.</param>
/// <param name="serializer">Serializes the messages.</param>
/// <param name="time">The clock.</param>
internal sealed class MasterConnection(ConnectionContext connection, Serializer serializer, TimeProvider time)
{
    /// <summary>The maximum size of a message, in bytes. A longer message ends the connection.</summary>
    public const int MaxMessageBytes = 256 << 10;

    /// <summary>
    /// The maximum number of unanswered calls. The caller fails further calls without sending them. If the callee
    /// receives more calls anyway, it closes the connection.
    /// </summary>
    public const int MaxPendingCalls = 64;

    // The limit of the bytes that wait in _queued while the socket is still sending earlier ones. More bytes mean that
    // the other end has stopped reading, so Send aborts the connection.
    private const int MaxQueuedBytes = 4 * MaxMessageBytes;

    private const int HeaderBytes = 9;
    private const int NumberOffset = 4;
    private const int KindOffset = 8;

    // Use this field, never connection.Transport. The TLS layer may later reset that property to the unencrypted pipe.
    private readonly IDuplexPipe _transport = connection.Transport;
    private readonly ConcurrentDictionary<int, PendingCall> _pendingCalls = new(); // by the number of the call
    private readonly Lock _sendLock = new();

    // These four are guarded by _sendLock.
    private readonly ArrayBufferWriter<byte> _serializedContent = new(); // reused for the content of each message
    private ArrayBufferWriter<byte> _queued = new(); // messages for the next write to the socket
    private ArrayBufferWriter<byte> _writing = new(); // messages that are being written to the socket
    private bool _isWriting; // true while WriteQueuedAsync runs

    private volatile bool _hasEnded; // set before connection.ConnectionClosed is cancelled
    private int _lastCallNumber; // node scheduler only
    private int _pendingCallCount; // calls without a reply; interlocked
    private long _waitingSince; // a timestamp; set by each reply, and by a call that finds no other call pending

    /// <summary>The bytes that both ends send first.</summary>
    public static ReadOnlySpan<byte> Magic => "DSM1"u8;

    /// <summary>True if the connection is open.</summary>
    public bool IsOpen => !_hasEnded && !connection.ConnectionClosed.IsCancellationRequested;

    /// <summary>
    /// The timestamp since which calls have waited without any reply; <see langword="null"/> if no call waits.
    /// </summary>
    public long? WaitingSince => Volatile.Read(ref _pendingCallCount) > 0 ? Volatile.Read(ref _waitingSince) : null;

    /// <summary>Calls the other end. Node scheduler only.</summary>
    /// <exception cref="IOException">
    /// Either the connection has ended and the outcome is unknown, or <see cref="MaxPendingCalls"/> calls are pending.
    /// </exception>
    public Task<TReply> CallAsync<TRequest, TReply>(MasterCall kind, TRequest request)
    {
        if (Volatile.Read(ref _pendingCallCount) >= MaxPendingCalls)
        {
            return Task.FromException<TReply>(
                new IOException($"{MaxPendingCalls} calls on the connection between the masters wait for replies")
            );
        }

        var call = new PendingCall<TReply>();
        _lastCallNumber++;
        int number = _lastCallNumber;
        int pendingCallCount = Interlocked.Increment(ref _pendingCallCount);
        if (pendingCallCount == 1)
        {
            Volatile.Write(ref _waitingSince, time.GetTimestamp());
        }

        _pendingCalls[number] = call;
        Send(number, kind, request);
        if (!IsOpen)
        {
            FailPendingCalls(); // ReadRepliesAsync may have failed the pending calls before this one was added
        }

        return call.Task;
    }

    /// <summary>Reads replies until the connection ends.</summary>
    public async Task ReadRepliesAsync()
    {
        try
        {
            await ReadMessagesAsync(HandleReply);
        }
        finally
        {
            _hasEnded = true;
            Abort("the connection between the masters ends");
            FailPendingCalls();
        }
    }

    /// <summary>Answers calls until the connection ends.</summary>
    /// <param name="getNode">Returns the node of this process.</param>
    public async Task ServeAsync(Func<Node> getNode)
    {
        int unansweredCalls = 0;
        try
        {
            await ReadMessagesAsync(HandleCall);
        }
        finally
        {
            // Without an abort, closing the connection would wait until the caller has read all replies.
            Abort("the connection between the masters ends");
        }

        void HandleCall(Message call)
        {
            if (Interlocked.Increment(ref unansweredCalls) > MaxPendingCalls)
            {
                throw new InvalidDataException("too many calls");
            }

            Task answering = call.Kind switch
            {
                MasterCall.Replicate => AnswerReplicateAsync(getNode(), call.Number, call.Content),
                MasterCall.Confirm => AnswerConfirmAsync(getNode(), call.Number, call.Content),
                _ => throw new InvalidDataException($"unknown call {call.Kind}"),
            };
            AbortOnFailure(answering);
        }

        Task AnswerReplicateAsync(Node node, int number, ReadOnlySequence<byte> content)
        {
            ReplicateRequest request = serializer.Deserialize<ReplicateRequest>(content)!;
            return node.ReplicateAsync(request, reply => SendReply(number, MasterCall.Replicate, reply));
        }

        Task AnswerConfirmAsync(Node node, int number, ReadOnlySequence<byte> content)
        {
            ConfirmRequest request = serializer.Deserialize<ConfirmRequest>(content)!;
            return node.ConfirmEpochAsync(request, reply => SendReply(number, MasterCall.Confirm, reply));
        }

        void SendReply<T>(int number, MasterCall kind, T reply)
        {
            Interlocked.Decrement(ref unansweredCalls);
            Send(number, kind, reply);
        }
    }

    /// <summary>Ends the connection.</summary>
    public void Abort(string reason) => connection.Abort(new ConnectionAbortedException(reason));

    // Ends the connection if the node fails to answer a call, because a reply cannot carry an exception. The caller's
    // MasterTransport then repeats the call as a grain call, which reports the error.
    private void AbortOnFailure(Task answering) =>
        answering.ContinueWith(
            failed => Abort($"the node could not answer: {failed.Exception?.InnerException?.Message ?? "it stops"}"),
            CancellationToken.None,
            TaskContinuationOptions.NotOnRanToCompletion | TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default
        );

    private void HandleReply(Message reply)
    {
        if (!_pendingCalls.TryGetValue(reply.Number, out PendingCall? call))
        {
            return;
        }

        // Deserialize before removing the call. If Deserialize throws, the call is still pending, so FailPendingCalls
        // fails it.
        call.Deserialize(serializer, reply.Content);
        _pendingCalls.TryRemove(reply.Number, out _);
        Volatile.Write(ref _waitingSince, time.GetTimestamp());
        Interlocked.Decrement(ref _pendingCallCount);
        call.Complete();
    }

    private void Send<T>(int number, MasterCall kind, T message)
    {
        bool isQueueFull;
        bool wasWriting;
        lock (_sendLock)
        {
            isQueueFull = _queued.WrittenCount > MaxQueuedBytes;
            wasWriting = _isWriting;
            if (!isQueueFull)
            {
                Enqueue(number, kind, message);
                _isWriting = true;
            }
        }

        if (isQueueFull)
        {
            Abort("the other end does not read");
        }
        else if (!wasWriting)
        {
            _ = WriteQueuedAsync();
        }
    }

    private void Enqueue<T>(int number, MasterCall kind, T message)
    {
        _serializedContent.ResetWrittenCount();
        serializer.Serialize(message, _serializedContent);
        int lengthOfRest = HeaderBytes - sizeof(int) + _serializedContent.WrittenCount;
        Span<byte> header = _queued.GetSpan(HeaderBytes);
        BinaryPrimitives.WriteInt32LittleEndian(header, lengthOfRest);
        BinaryPrimitives.WriteInt32LittleEndian(header[NumberOffset..], number);
        header[KindOffset] = (byte)kind;
        _queued.Advance(HeaderBytes);
        _queued.Write(_serializedContent.WrittenSpan);
    }

    // Writes all messages, also those that are added meanwhile.
    private async Task WriteQueuedAsync()
    {
        try
        {
            ReadOnlyMemory<byte> messages = TakeQueued();
            while (!messages.IsEmpty)
            {
                await _transport.Output.WriteAsync(messages);
                messages = TakeQueued();
            }
        }
        catch (Exception exception)
            when (exception is IOException or OperationCanceledException or InvalidOperationException)
        {
            Abort($"sending failed: {exception.Message}"); // the pipe may be closed already
        }
    }

    // Swaps the two buffers, and returns the messages to write next. If there are none, it also clears _isWriting, so
    // that the next Send starts WriteQueuedAsync again.
    private ReadOnlyMemory<byte> TakeQueued()
    {
        lock (_sendLock)
        {
            (_writing, _queued) = (_queued, _writing);
            _queued.ResetWrittenCount();
            _isWriting = _writing.WrittenCount > 0;
            return _writing.WrittenMemory;
        }
    }

    private async Task ReadMessagesAsync(Action<Message> handle)
    {
        PipeReader input = _transport.Input;
        while (true)
        {
            ReadResult read = await input.ReadAsync();
            ReadOnlySequence<byte> rest = read.Buffer;
            while (TryTakeMessage(ref rest, out Message message))
            {
                handle(message);
            }

            input.AdvanceTo(rest.Start, rest.End);
            if (read.IsCompleted || read.IsCanceled)
            {
                return;
            }
        }
    }

    // Takes a message from the start of the bytes, if it has arrived completely.
    private static bool TryTakeMessage(ref ReadOnlySequence<byte> bytes, out Message message)
    {
        message = default;
        if (bytes.Length < HeaderBytes)
        {
            return false;
        }

        Span<byte> header = stackalloc byte[HeaderBytes];
        bytes.Slice(0, HeaderBytes).CopyTo(header);
        int messageBytes = sizeof(int) + BinaryPrimitives.ReadInt32LittleEndian(header);
        if (messageBytes is < HeaderBytes or > MaxMessageBytes)
        {
            throw new InvalidDataException($"a message of {messageBytes} bytes");
        }

        if (bytes.Length < messageBytes)
        {
            return false;
        }

        int number = BinaryPrimitives.ReadInt32LittleEndian(header[NumberOffset..]);
        var kind = (MasterCall)header[KindOffset];
        message = new Message(number, kind, bytes.Slice(HeaderBytes, messageBytes - HeaderBytes));
        bytes = bytes.Slice(messageBytes);
        return true;
    }

    private void FailPendingCalls()
    {
        foreach (int number in _pendingCalls.Keys)
        {
            if (_pendingCalls.TryRemove(number, out PendingCall? call))
            {
                call.Fail();
            }
        }
    }

    private readonly record struct Message(int Number, MasterCall Kind, ReadOnlySequence<byte> Content);

    private abstract class PendingCall
    {
        public abstract void Deserialize(Serializer serializer, ReadOnlySequence<byte> content);

        public abstract void Complete();

        public abstract void Fail();
    }

    // The call's continuations run on the thread that reads the connection. The method Complete lends that thread to
    // the node's scheduler: if the node is idle, the reading thread runs the code that awaits the reply. This saves a
    // thread switch.
    private sealed class PendingCall<T> : PendingCall
    {
        private readonly TaskCompletionSource<T> _completion = new();
        private T? _deserializedReply;

        public Task<T> Task => _completion.Task;

        public override void Deserialize(Serializer serializer, ReadOnlySequence<byte> content) =>
            _deserializedReply = serializer.Deserialize<T>(content);

        public override void Complete()
        {
            bool wasLent = NodeScheduler.LendThread(isLent: true);
            _completion.TrySetResult(_deserializedReply!);
            NodeScheduler.LendThread(isLent: wasLent); // restores the previous setting
        }

        public override void Fail() =>
            _completion.TrySetException(new IOException("the connection between the masters has ended"));
    }
}
