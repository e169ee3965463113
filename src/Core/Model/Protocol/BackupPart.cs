namespace Diststore.Core.Model.Protocol;

/// <summary>The next bytes of a backup.</summary>
/// <param name="Bytes">The bytes; empty at the end; <see langword="null"/> if the backup has failed.</param>
[GenerateSerializer, Immutable, Alias("diststore.backuppart")]
public sealed record BackupPart([property: Id(0)] byte[]? Bytes);
