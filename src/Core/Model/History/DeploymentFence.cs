using System.Text.Json;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>
/// Remembers the last write of the recently deployed prefixes, so that of two overlapping deployments only one goes on.
/// Conditions on their keys cannot do that, because each deployment writes only its own difference. The
/// <see cref="DeploymentLog"/> cannot either, because it gives up its records if room is short.
/// </summary>
/// <param name="Forgotten">The sequence of the last write that <paramref name="Writes"/> has dropped.</param>
/// <param name="Writes">The last write of each prefix, the oldest first.</param>
public sealed record DeploymentFence(long Forgotten, DeploymentWrite[] Writes)
{
    private const int MaxPrefixes = 256;

    /// <summary>Reads the fence.</summary>
    public static DeploymentFence Load(KeySpace keys) =>
        keys.StateOf(SystemKeys.DeploymentFence, needsValue: true).Value is { } stored
            ? JsonSerializer.Deserialize(stored, HistoryJson.Default.DeploymentFence)!
            : new(Forgotten: 0, Writes: []);

    /// <summary>Returns why a part may not be written; null if it may.</summary>
    public string? FindConflict(DeploymentPart part)
    {
        DeploymentWrite? last = Array.FindLast(Writes, write =>
            write.Prefix.StartsWith(part.Prefix, StringComparison.Ordinal)
            || part.Prefix.StartsWith(write.Prefix, StringComparison.Ordinal)
        );
        if (Math.Max(Forgotten, last?.Sequence ?? 0) > part.After.Sequence)
        {
            return "another deployment of these keys has written meanwhile";
        }

        bool isOwn = last is { IsOpen: true } && last.Prefix == part.Prefix && last.Id == part.Id?.ToString();
        return part.Id is null || isOwn ? null : "the id is not that of the prefix's unfinished deployment";
    }

    /// <summary>Stores the fence with a further write.</summary>
    public void Save(KeySpace keys, DeploymentWrite write)
    {
        DeploymentWrite[] writes = [.. Writes.Where(other => other.Prefix != write.Prefix), write];
        DeploymentFence next =
            writes.Length > MaxPrefixes ? new(writes[0].Sequence, writes[1..]) : new(Forgotten, writes);
        keys.Put(
            SystemKeys.DeploymentFence,
            JsonSerializer.SerializeToUtf8Bytes(next, HistoryJson.Default.DeploymentFence)
        );
    }
}

/// <summary>The last write of a deployment.</summary>
/// <param name="Prefix">The deployment's prefix.</param>
/// <param name="Id">Its id.</param>
/// <param name="Sequence">The sequence of the write.</param>
/// <param name="IsOpen">True if further transactions may follow.</param>
public sealed record DeploymentWrite(string Prefix, string Id, long Sequence, bool IsOpen);
