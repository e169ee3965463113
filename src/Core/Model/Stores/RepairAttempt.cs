using System.Globalization;

namespace Diststore.Core.Model.Stores;

/// <summary>The result of a repair.</summary>
/// <param name="IsComplete">True if the new store has everything that the damaged one had.</param>
/// <param name="Missing">The number of keys of which no node has the current version.</param>
/// <param name="FirstMissing">At most <see cref="MaxNamed"/> of these keys, shortened for the log.</param>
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

    /// <summary>The file with all missing keys, in the folder of the quarantined store.</summary>
    public const string MissingKeysFile = "missing-keys.txt";

    /// <summary>The last part of <see cref="QuarantinedStore.Warning"/>; empty after a complete repair.</summary>
    public string Warning =>
        IsComplete
            ? ""
            : $"; it was repaired without {Lost}: "
                + "start the nodes that may have them, or accept the loss with force-election";

    /// <summary>A description of the data that the new store lacks, if the repair is not complete.</summary>
    public string Lost
    {
        get
        {
            if (Missing == 0)
            {
                return "some writes whose keys are unknown";
            }

            string count = Missing.ToString("N0", CultureInfo.InvariantCulture);
            string examples = string.Join(", ", FirstMissing);
            return $"{count} keys that no live node has ({examples}; {MissingKeysFile} lists all)";
        }
    }
}
