using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>
/// The commands that a process sends to the primary for its own work. Each has a name of one byte that no client can
/// use.
/// </summary>
internal static class InternalCommands
{
    private const byte LiteralName = 0;
    private const byte DeleteName = 1;
    private const byte LoadName = 2;
    private const byte CommitName = 3;

    /// <summary>Returns a part of a transaction whose reply is known already, such as that of PING.</summary>
    public static Command Literal(byte[] reply) =>
        new(
            [
                [LiteralName],
                reply,
            ],
            []
        );

    /// <summary>Returns a command that deletes stored keys.</summary>
    public static Command Delete(string[] keys) =>
        new(
            [
                [DeleteName],
            ],
            keys
        );

    /// <summary>
    /// Returns a command whose reply has all that is needed to evaluate commands with these keys in another process.
    /// </summary>
    public static Command Load(string[] keys) =>
        new(
            [
                [LoadName],
            ],
            keys,
            ReadsValues: true
        );

    /// <summary>Reads the reply to <see cref="Load"/>, which must be no error.</summary>
    public static KeySpace ReadLoaded(string[] keys, byte[] reply, int maxValueBytes)
    {
        using var reader = new BinaryReader(new MemoryStream(reply, 1, reply.Length - 1));
        (var now, bool isNearlyFull) = (new DateTimeOffset(reader.ReadInt64(), TimeSpan.Zero), reader.ReadBoolean());
        var states = keys.ToDictionary(
            static key => key,
            key => KeyState.Of(ReadEntry(reader, key)),
            StringComparer.Ordinal
        );
        return new KeySpace(states, now, maxValueBytes, isNearlyFull);
    }

    /// <summary>
    /// Returns a command that stores the changes of loaded keys. Its reply is 0, and it stores nothing, if one of them
    /// has changed since.
    /// </summary>
    /// <param name="loaded">The keys.</param>
    /// <param name="watched">The keys of WATCH. They have also changed if they were set and deleted.</param>
    public static Command Commit(KeySpace loaded, string[] watched)
    {
        using var bytes = new MemoryStream();
        using var writer = new BinaryWriter(bytes);
        writer.Write(watched.Length);
        foreach (string key in watched)
        {
            writer.Write(key);
            WriteEntry(writer, loaded.Stored[key].Head?.Version ?? LogPosition.Zero, null, null);
        }

        foreach ((string key, KeyState state) in loaded.Changes)
        {
            writer.Write(key);
            WriteEntry(writer, state.Head!.Version, state.Live, state.Value);
        }

        // An absent key may have been set and deleted meanwhile, but a key that has expired meanwhile has changed.
        LogPosition[] versions =
        [
            .. loaded.Stored.Values.Select(static state => state.Live?.Version ?? LogPosition.Zero),
        ];
        return new Command(
            [
                [CommitName],
                bytes.ToArray(),
            ],
            [.. loaded.Stored.Keys],
            Versions: versions
        );
    }

    /// <summary>Evaluates a command and returns true, if it is one of these.</summary>
    public static bool TryEvaluate(Command command, KeySpace keys, RespWriter reply)
    {
        switch (command.Arguments)
        {
            case [[LiteralName], byte[] literal]:
                reply.Raw(literal);
                return true;
            case [[DeleteName]]:
                reply.Integer(command.Keys.Count(keys.Delete));
                return true;
            case [[LoadName]]:
                reply.Raw(WriteLoaded(command.Keys, keys));
                return true;
            case [[CommitName], byte[] changes]:
                bool isUnchanged = command
                    .Keys.Select(key => keys.Find(key)?.Version ?? LogPosition.Zero)
                    .SequenceEqual(command.Versions!);
                reply.Integer(isUnchanged && TryApply(changes, keys));
                return true;
            default:
                return false;
        }
    }

    private static byte[] WriteLoaded(string[] names, KeySpace keys)
    {
        using var bytes = new MemoryStream();
        using var writer = new BinaryWriter(bytes);
        writer.Write((byte)'+');
        writer.Write(keys.Now.UtcTicks);
        writer.Write(keys.IsRedisQuotaReached);
        Array.ForEach(names, key => WriteEntry(writer, keys.VersionOf(key), keys.Find(key), keys.ValueOf(key)));
        return bytes.ToArray();
    }

    // Returns false, and stores nothing, if a watched key has another version.
    private static bool TryApply(byte[] changes, KeySpace keys)
    {
        using var reader = new BinaryReader(new MemoryStream(changes));
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            Entry watched = ReadEntry(reader, reader.ReadString());
            if (keys.VersionOf(watched.Key) != watched.Version)
            {
                return false;
            }
        }

        while (reader.BaseStream.Position < changes.Length)
        {
            Entry entry = ReadEntry(reader, reader.ReadString());
            if (entry.Value is null)
            {
                keys.Delete(entry.Key);
            }
            else
            {
                keys.Put(entry.Key, entry.Value, entry.ContentType, entry.ExpiresAt);
            }
        }

        return true;
    }

    private static void WriteEntry(BinaryWriter writer, LogPosition version, EntryHead? live, byte[]? value)
    {
        writer.Write(version.Epoch);
        writer.Write(version.Sequence);
        writer.Write(live?.ContentType ?? "");
        writer.Write(live?.ExpiresAt?.UtcTicks ?? 0);
        writer.Write(value?.Length ?? -1);
        writer.Write(value ?? []);
    }

    private static Entry ReadEntry(BinaryReader reader, string key)
    {
        var version = new LogPosition(reader.ReadInt64(), reader.ReadInt64());
        (string type, long expiry, int length) = (reader.ReadString(), reader.ReadInt64(), reader.ReadInt32());
        DateTimeOffset? expiresAt = expiry == 0 ? null : new DateTimeOffset(expiry, TimeSpan.Zero);
        return new Entry(
            key,
            length < 0 ? null : reader.ReadBytes(length),
            type == "" ? null : type,
            version,
            expiresAt
        );
    }
}
