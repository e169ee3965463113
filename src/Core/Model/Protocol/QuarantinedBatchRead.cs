using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Protocol;

/// <summary>Asks a node for a batch of its quarantined stores.</summary>
/// <param name="Last">The position of the batch's last entry.</param>
[GenerateSerializer, Immutable, Alias("diststore.quarantinedbatchread")]
public sealed record QuarantinedBatchRead([property: Id(0)] LogPosition Last);
