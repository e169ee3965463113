namespace Diststore.Core.Registry;

/// <summary>Settings of the registry.</summary>
/// <param name="MinInSync">The smallest in-sync set with which the primary accepts writes.</param>
/// <param name="RestartGrace">How long a restart reservation lasts. Zero, the default, makes none.</param>
public sealed record RegistrySettings(int MinInSync = 1, TimeSpan RestartGrace = default);
