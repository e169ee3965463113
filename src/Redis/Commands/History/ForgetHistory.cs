using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Redis.Commands.History;

/// <summary>Deletes the records of a key. Its index stays, so that no rollback assumes that it has not changed.</summary>
[GenerateSerializer, Immutable, Alias("redis.forgethistory")]
internal sealed record ForgetHistory([property: Id(0)] string Key) : Command
{
    /// <summary>Does the task <see cref="TaskKind.TrimHistory"/>, and defers it again if anything is left.</summary>
    public static byte[]? Trim(DeferredTask task, KeySpace keys)
    {
        long oldest = keys.Now.ToUnixTimeMilliseconds() - HistoryIndex.Retention;
        var index = HistoryIndex.Decode(task.Id, task.State);
        DeleteOldest(keys, index, index.Times.Count(time => time <= oldest));
        return null;
    }

    public void Evaluate(KeySpace keys)
    {
        var index = HistoryIndex.Decode(Key, keys.ValueOf(HistoryIndex.KeyOf(Key)));
        if (index.Times is [.., long last])
        {
            DeleteOldest(keys, index with { CompleteSince = Math.Max(index.CompleteSince, last) }, index.Times.Length);
        }
    }

    private static void DeleteOldest(KeySpace keys, HistoryIndex index, int count)
    {
        foreach (string recordKey in index.RecordKeys.Take(count))
        {
            keys.DeleteExisting(recordKey);
        }

        index = index with { Times = index.Times[count..] };
        if (index.DueAt > keys.Now)
        {
            keys.Put(HistoryIndex.KeyOf(index.Key), index.Encode(), expiresAt: index.DueAt);
        }
        else
        {
            keys.DeleteExisting(HistoryIndex.KeyOf(index.Key));
        }
    }
}
