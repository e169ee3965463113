namespace Diststore.Core.Model.Entries;

/// <summary>One version of a key.</summary>
/// <param name="Key">The key.</param>
/// <param name="Version">
/// The version. The epoch 0 stands for an unknown epoch: only the sequence is then compared.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.keyversion")]
public readonly record struct KeyVersion([property: Id(0)] string Key, [property: Id(1)] LogPosition Version)
{
    /// <summary>Returns whether an entry is this version of the key.</summary>
    public bool Matches(Entry? entry)
    {
        if (entry is null || entry.Key != Key)
        {
            return false;
        }

        bool isEpochKnown = Version.Epoch != 0;
        return isEpochKnown ? entry.Version == Version : entry.Version.Sequence == Version.Sequence;
    }

    /// <summary>Returns this version if it is the key's applied entry, or results from a later change; else null.</summary>
    public Entry? Find(Entry? applied, IEnumerable<LoggedEntry> changes)
    {
        (string key, long sequence) = (Key, Version.Sequence);
        Entry? entry = Matches(applied)
            ? applied
            : LoggedEntry.Restore(applied, changes.Where(one => one.Key == key && one.Version.Sequence <= sequence));
        return Matches(entry) ? entry : null;
    }
}
