using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>Collects the keys or the channels that match a pattern, for one reply. Not thread-safe.</summary>
internal sealed class MatchingNames(IClient client, byte[] pattern)
{
    public List<byte[]> Names { get; } = [];

    /// <summary>The approximate memory of the names, in bytes.</summary>
    public int SizeBytes { get; private set; }

    /// <summary>Adds the names that match. A null stands for a name that the client may not see.</summary>
    public async ValueTask AddAsync(IEnumerable<byte[]?> names)
    {
        // Matching can be slow, so other connections run between the chunks.
        foreach (byte[]?[] chunk in names.Chunk(Pipeline.MaxCommandsAtOnce))
        {
            await client.YieldAsync();
            foreach (byte[]? name in chunk)
            {
                if (name is not null && Glob.Matches(pattern, name))
                {
                    Names.Add(name);
                    SizeBytes += name.Length + Command.ArgumentOverheadBytes;
                }
            }
        }
    }

    /// <summary>Writes the names, behind the cursor of a SCAN if there is one. Returns the error, or null.</summary>
    public Failure? WriteTo(RespWriter reply, string? cursor = null)
    {
        if (!client.TryHoldReplies(reply.Length + SizeBytes))
        {
            return Failure.NoMemory;
        }

        if (cursor is not null)
        {
            reply.Array(2);
            reply.Bulk(cursor);
        }

        reply.Array(Names.Count);
        Names.ForEach(name => reply.Bulk(name));
        return null;
    }
}
