using System.Collections.Concurrent;

namespace Diststore.Server.Redis.Scripts;

/// <summary>
/// The threads of a process that run scripts, each with its interpreter. They begin with the first script. On the
/// thread pool, a few slow scripts would hold up all requests. Thread-safe.
/// </summary>
internal static class LuaThreads
{
    /// <summary>The number of threads.</summary>
    public const int Count = 4;

    private static readonly Lazy<BlockingCollection<Action<Lazy<LuaSandbox>>>> Queue = new(Start);

    /// <summary>Runs a function on the next free thread. The caller limits the number of waiting calls.</summary>
    public static Task<T> RunAsync<T>(Func<LuaSandbox, T> function)
    {
        var result = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Queue.Value.Add(lua =>
        {
            try
            {
                result.SetResult(function(lua.Value));
            }
            catch (Exception exception)
            {
                result.SetException(exception);
            }
        });
        return result.Task;
    }

    private static BlockingCollection<Action<Lazy<LuaSandbox>>> Start()
    {
        var queue = new BlockingCollection<Action<Lazy<LuaSandbox>>>();
        for (int i = 0; i < Count; i++)
        {
            new Thread(() => Serve(queue)) { IsBackground = true, Name = "scripts" }.UnsafeStart();
        }

        return queue;
    }

    private static void Serve(BlockingCollection<Action<Lazy<LuaSandbox>>> queue)
    {
        // If Lua's library is missing, each call fails with that error.
        var lua = new Lazy<LuaSandbox>(static () => new());
        foreach (Action<Lazy<LuaSandbox>> work in queue.GetConsumingEnumerable())
        {
            work(lua);
        }
    }
}
