using System.Text;

namespace Diststore.Core.Model.Commands;

/// <summary>Deletes one page of a <see cref="PrefixDeletion"/> with one prefix, for an HTTP client.</summary>
/// <param name="Deletion">The deletion.</param>
/// <param name="Limit">The most keys to read.</param>
[GenerateSerializer, Immutable, Alias("diststore.deletepage")]
public sealed record DeletePage([property: Id(0)] PrefixDeletion Deletion, [property: Id(1)] int Limit) : StoreCommand
{
    /// <summary>The highest <see cref="Limit"/>.</summary>
    public const int MaxLimit = 1000;

    /// <inheritdoc/>
    public override string Name => "HTTP delete by prefix";

    /// <inheritdoc/>
    public override bool IsValid => Deletion is { IsValid: true, Prefixes: [_] } && Limit is > 0 and <= MaxLimit;

    /// <inheritdoc/>
    public override bool WritesOtherKeys => true;

    /// <summary>Returns what a reply says: the number of deleted keys, and the rest of the deletion, if any.</summary>
    public (int Count, PrefixDeletion? Remaining) Read(byte[] reply)
    {
        string after = Encoding.UTF8.GetString(reply.AsSpan(sizeof(int)));
        return (BitConverter.ToInt32(reply), after is "" ? null : Deletion with { After = after });
    }

    /// <inheritdoc/>
    public override byte[] Evaluate(KeySpace keys)
    {
        (PrefixDeletion? remaining, List<string> deleted) = Deletion.DeletePage(keys, Limit);
        deleted.ForEach(key => keys.Notify(KeyEventMask.Generic, "del", key));
        return [.. BitConverter.GetBytes(deleted.Count), .. Encoding.UTF8.GetBytes(remaining?.After ?? "")];
    }
}
