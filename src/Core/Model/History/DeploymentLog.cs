using System.Text.Json;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>
/// The deployments of each prefix. They are the records of a <see cref="HistoryIndex"/> whose key no user can have, and so
/// are kept, counted and trimmed as all histories are.
/// </summary>
public static class DeploymentLog
{
    /// <summary>The key of a history that sorts after those of all deployments, and before those of users.</summary>
    public const string EndKey = "\0n";

    private const string KeyPrefix = "\0m";

    /// <summary>Returns the key of the history that has the deployments of a prefix.</summary>
    public static string KeyOf(string prefix) => KeyPrefix + prefix;

    /// <summary>Returns the deployment with a number; null if a repair of the store has lost it.</summary>
    public static Deployment? Read(KeySpace keys, HistoryIndex index, long number) =>
        keys.StateOf(index.RecordKeyOf(number), needsValue: true).Value is { } stored
            ? JsonSerializer.Deserialize(stored, HistoryJson.Default.Deployment)
            : null;

    /// <summary>Records a transaction of the deployment <paramref name="id"/>.</summary>
    public static void Add(KeySpace keys, DeploymentPart part, LogPosition id, string? writer, int changes)
    {
        HistoryIndex index = HistoryIndex.Load(keys, KeyOf(part.Prefix));
        if (part.Id is null)
        {
            // The cluster's time can go back a little in a failover.
            index = index.Add(Math.Max(keys.Now.ToUnixTimeMilliseconds(), index.Times.LastOrDefault()));
            index.Save(keys);
            Write(new(id.ToString(), part.Prefix, keys.Now.UtcDateTime, writer, changes, !part.HasMore, part.Note));
        }
        else if (index.Times is not [] && Read(keys, index, index.Next - 1) is { } begun && begun.Id == id.ToString())
        {
            // The record is missing if the histories had no room.
            Write(begun with { Changes = begun.Changes + changes, Complete = !part.HasMore });
        }

        void Write(Deployment deployment) =>
            keys.Put(
                index.RecordKeyOf(index.Next - 1),
                JsonSerializer.SerializeToUtf8Bytes(deployment, HistoryJson.Default.Deployment)
            );
    }
}
