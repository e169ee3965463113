using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Commands;

/// <summary>The effect of a pipeline on its keys. A process needs it for <c>CLIENT TRACKING</c>.</summary>
/// <param name="Timeline">The timeline of the versions.</param>
/// <param name="Keys">
/// For each command in order, the keys that it names, has read or has changed. At most <see cref="Command.MaxKeys"/>.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.keyreport")]
public sealed record KeyReport([property: Id(0)] Guid Timeline, [property: Id(1)] ReportedKey[] Keys);

/// <summary>One key of one command.</summary>
/// <param name="CommandIndex">The index of the command in its pipeline.</param>
/// <param name="Key">The key.</param>
/// <param name="IsChanged">True if the command has changed the key.</param>
/// <param name="Version">The key's version at the end of the batch; zero without a value and a tombstone.</param>
/// <param name="Previous">
/// The key's version before the pipeline. Null if another pipeline of the batch has changed the key, or if the key has
/// expired in the batch. <paramref name="Version"/> then includes a change that the client may not know.
/// </param>
/// <param name="IsReadByScript">True if a script has read the key, whether or not it declares it.</param>
[GenerateSerializer, Immutable, Alias("diststore.reportedkey")]
public readonly record struct ReportedKey(
    [property: Id(0)] int CommandIndex,
    [property: Id(1)] string Key,
    [property: Id(2)] bool IsChanged,
    [property: Id(3)] LogPosition Version,
    [property: Id(4)] LogPosition? Previous,
    [property: Id(5)] bool IsReadByScript = false
);
