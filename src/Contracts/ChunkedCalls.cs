using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Orleans.Serialization;

namespace Diststore.Contracts;

/// <summary>A part of the serialized request or reply of a chunked call.</summary>
/// <param name="Call">The id of the call.</param>
/// <param name="Bytes">The next bytes; empty if the sender has none to send at present.</param>
/// <param name="IsFirst">True for the first part.</param>
/// <param name="IsLast">True for the last part.</param>
[GenerateSerializer, Immutable, Alias("diststore.chunk")]
public sealed record Chunk(
    [property: Id(0)] Guid Call,
    [property: Id(1)] byte[] Bytes,
    [property: Id(2)] bool IsFirst = false,
    [property: Id(3)] bool IsLast = false
);

/// <summary>
/// Both sides of <em>chunked calls</em>, which carry large commands, long writes and large batches. Two silos share one
/// connection, so one long message would hold up their pings. The caller sends its request in chunks, and then polls
/// for the chunks of the reply. Each exchange is a short grain call, so a long wait needs no long timeout. An instance
/// serves the calls of one grain, on that grain's scheduler.
/// </summary>
/// <param name="serializer">The serializer of Orleans.</param>
/// <param name="time">The clock.</param>
public sealed class ChunkedCalls(Serializer serializer, TimeProvider time)
{
    /// <summary>The maximum length of a chunk. It takes 10 ms at 1 Gbit/s.</summary>
    public const int ChunkBytes = 1 << 20;

    // The limit for the requests of all open calls. Each call counts with one further chunk.
    private const long MaxBytes = 2L * CallLimits.MaxMessageBytes;

    private static readonly TimeSpan PollTime = TimeSpan.FromSeconds(1);

    // A call is forgotten if its caller has not come back for this long, or for twice as long at most.
    private static readonly TimeSpan MaxIdleTime = TimeSpan.FromSeconds(10);

    private readonly Dictionary<Guid, Call> _calls = [];

    /// <summary>Makes a call. It runs on the thread pool, because the serialization can take a second.</summary>
    /// <param name="serializer">The serializer of Orleans.</param>
    /// <param name="exchange">The grain method that calls <see cref="ExchangeAsync"/>.</param>
    /// <param name="request">The request.</param>
    /// <exception cref="NodeNotFoundException">Nothing was done. After other exceptions, that is unknown.</exception>
    public static Task<TReply> CallAsync<TReply>(
        Serializer serializer,
        Func<Chunk, Task<Chunk>> exchange,
        object request
    ) =>
        Task.Run(async () =>
        {
            var id = Guid.NewGuid();
            using var sending = new MemoryStream(serializer.SerializeToArray(request));
            using var received = new MemoryStream();
            Chunk reply;
            do
            {
                Chunk chunk = ReadChunk(id, sending);
                try
                {
                    reply = await exchange(chunk);
                }
                catch (NodeNotFoundException exception) when (chunk.Bytes is [])
                {
                    throw new IOException("the node has left after it had the whole request", exception);
                }

                received.Write(reply.Bytes);
            } while (!reply.IsLast);

            return (TReply)Deserialize(serializer, received);
        });

    /// <summary>Takes the next chunk of a request, and returns the next chunk of its reply.</summary>
    /// <param name="chunk">The chunk.</param>
    /// <param name="handle">Returns the reply to a complete request. It runs on the thread pool.</param>
    /// <exception cref="NodeNotFoundException">There is no room for the request, and nothing was done.</exception>
    public async Task<Chunk> ExchangeAsync(Chunk chunk, Func<object, Task<object>> handle)
    {
        if (chunk.IsFirst)
        {
            _calls.Add(chunk.Call, new Call());
            _ = ForgetWhenIdleAsync(chunk.Call);
        }

        Call call = _calls[chunk.Call];
        call.IsIdle = false;
        if (call.Reply is null)
        {
            if (_calls.Values.Sum(static open => open.Request.Length + ChunkBytes) > MaxBytes)
            {
                _calls.Remove(chunk.Call);
                throw new NodeNotFoundException("too many large requests are under way");
            }

            call.Request.Write(chunk.Bytes);
            if (!chunk.IsLast)
            {
                return new Chunk(chunk.Call, Bytes: []);
            }

            call.Reply = Task.Run(async () =>
                new MemoryStream(serializer.SerializeToArray(await handle(Deserialize(serializer, call.Request))))
            );
        }

        await call.Reply.WaitAsync(PollTime, time).IgnoreFailure();
        Chunk reply = call.Reply.IsCompleted
            ? ReadChunk(chunk.Call, await call.Reply)
            : new Chunk(chunk.Call, Bytes: []);
        if (reply.IsLast)
        {
            _calls.Remove(chunk.Call);
        }

        return reply;
    }

    private static Chunk ReadChunk(Guid call, MemoryStream message)
    {
        bool isFirst = message.Position == 0;
        byte[] bytes = new byte[Math.Min(ChunkBytes, message.Length - message.Position)];
        message.ReadExactly(bytes);
        return new Chunk(call, bytes, isFirst, IsLast: message.Position == message.Length);
    }

    private static object Deserialize(Serializer serializer, MemoryStream message) =>
        serializer.Deserialize<object>(message.GetBuffer().AsSpan(0, (int)message.Length))!;

    private async Task ForgetWhenIdleAsync(Guid id)
    {
        while (TryMarkIdle(id))
        {
            await Task.Delay(MaxIdleTime, time);
        }

        _calls.Remove(id);
    }

    // Returns false if the call has ended, or was marked already.
    private bool TryMarkIdle(Guid id)
    {
        if (_calls.GetValueOrDefault(id) is not { IsIdle: false } call)
        {
            return false;
        }

        call.IsIdle = true;
        return true;
    }

    private sealed class Call
    {
        public MemoryStream Request { get; } = new();

        /// <summary>Null until the request is complete.</summary>
        public Task<MemoryStream>? Reply { get; set; }

        public bool IsIdle { get; set; }
    }
}
