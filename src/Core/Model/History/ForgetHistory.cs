using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>Deletes the records of a key. Its index stays, so that no rollback assumes that it has not changed.</summary>
[GenerateSerializer, Immutable, Alias("diststore.forgethistory")]
public sealed record ForgetHistory([property: Id(0)] string Key) : StoreCommand
{
    /// <inheritdoc/>
    public override bool IsValid => Key is not null && KeyRules.FindError(Key) is null;

    /// <inheritdoc/>
    public override byte[] Evaluate(KeySpace keys)
    {
        if (HistoryIndex.Load(keys, Key) is { Times.Length: > 0 } index)
        {
            index.DeleteOldest(keys, index.Times.Length).Save(keys);
        }

        return [];
    }
}
