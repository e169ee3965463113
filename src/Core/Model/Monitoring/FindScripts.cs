namespace Diststore.Core.Model.Monitoring;

/// <summary>
/// Asks for the scripts that run long. The reply is their id for <see cref="KillScripts"/>, or empty if there is none.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.findscripts")]
public sealed record FindScripts : PrimaryQuery;
