using System.Globalization;

namespace Diststore.Core.Model.Stores;

/// <summary>The result of a repair.</summary>
/// <param name="IsComplete">Whether the new store has everything that the damaged one had.</param>
/// <param name="Missing">The number of keys of which no node has the current version.</param>
/// <param name="FirstMissing">The first of them, at most <see cref="MaxNamed"/>.</param>
/// <param name="Asked">The nodes that were asked.</param>
[GenerateSerializer, Immutable, Alias("diststore.repairattempt")]
public sealed record RepairAttempt(
    [property: Id(0)] bool IsComplete,
    [property: Id(1)] long Missing,
    [property: Id(2)] string[] FirstMissing,
    [property: Id(3)] string[] Asked
)
{
    /// <summary>The number of keys that are named in a warning.</summary>
    public const int MaxNamed = 5;

    /// <summary>The file with all missing keys, in the folder of the kept store.</summary>
    public const string MissingKeysFile = "missing-keys.txt";

    /// <summary>The end of the warning of the kept store; empty after a complete repair.</summary>
    public string Warning =>
        IsComplete
            ? ""
            : $"; it was repaired without {Lost}: start the nodes that may have them, or accept the loss with force-election";

    /// <summary>What the new store lacks, if the repair is not complete.</summary>
    public string Lost =>
        Missing == 0
            ? "some writes whose keys are unknown"
            : string.Create(
                CultureInfo.InvariantCulture,
                $"{Missing:N0} keys that no live node has ({string.Join(", ", FirstMissing)}; {MissingKeysFile} lists all)"
            );
}
