using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Reads;

/// <summary>Selects the changes that a watcher receives: by default all, with their values.</summary>
/// <param name="Text">A prefix of the keys, or one key; <see langword="null"/> for all keys.</param>
/// <param name="IsKey">True if <paramref name="Text"/> is a key, not a prefix.</param>
/// <param name="OmitsValues">True to leave out the values.</param>
[GenerateSerializer, Immutable, Alias("diststore.changefilter")]
public readonly record struct ChangeFilter(
    [property: Id(0)] string? Text,
    [property: Id(1)] bool IsKey = false,
    [property: Id(2)] bool OmitsValues = false
)
{
    /// <summary>Selects keys by their prefix; an empty prefix selects all.</summary>
    public static ChangeFilter OfPrefix(string prefix) => new ChangeFilter(prefix.Length == 0 ? null : prefix);

    /// <summary>Selects one key.</summary>
    public static ChangeFilter OfKey(string key) => new(key, IsKey: true);

    /// <summary>Returns whether the watcher receives changes of a key. System keys are never included.</summary>
    public bool Matches(string key)
    {
        if (SystemKeys.IsSystem(key))
        {
            return false;
        }

        if (Text is null)
        {
            return true;
        }

        return IsKey ? key == Text : key.StartsWith(Text, StringComparison.Ordinal);
    }
}
