namespace Diststore.Core.Model.Commands;

/// <summary>
/// The classes of keyspace events, and the two kinds of channels on which they are published. The cluster's setting is
/// stored as a number, so the values must not change.
/// </summary>
[Flags]
public enum KeyEventMask
{
    /// <summary>No events.</summary>
    None = 0,

    /// <summary>Events are published on the channel of their key.</summary>
    KeyChannel = 1,

    /// <summary>Events are published on the channel of their name.</summary>
    NameChannel = 2,

    /// <summary>Changes that concern any type, such as deletes, renames and expiry times.</summary>
    Generic = 4,

    /// <summary>Changes of strings.</summary>
    Strings = 8,

    /// <summary>Changes of lists.</summary>
    Lists = 16,

    /// <summary>Changes of sets.</summary>
    Sets = 32,

    /// <summary>Changes of hashes.</summary>
    Hashes = 64,

    /// <summary>Changes of sorted sets.</summary>
    SortedSets = 128,

    /// <summary>Removals of expired keys.</summary>
    Expired = 256,

    /// <summary>Evictions.</summary>
    Evicted = 512,

    /// <summary>Changes of streams and their groups.</summary>
    Streams = 1024,

    /// <summary>Both kinds of channels.</summary>
    Channels = KeyChannel | NameChannel,
}
