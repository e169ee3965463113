namespace Diststore.Core.Model.Protocol;

/// <summary>The result of starting a backup.</summary>
public enum BackupOutcome
{
    /// <summary>The backup has started.</summary>
    Started = 0,

    /// <summary>No in-sync master answers.</summary>
    Unavailable = 1,

    /// <summary>The node already runs as many backups as it allows.</summary>
    Busy = 2,
}

/// <summary>The response to the start of a backup.</summary>
/// <param name="Outcome">The result.</param>
/// <param name="Node">The master that serves the backup.</param>
/// <param name="Id">The id for reading its parts.</param>
[GenerateSerializer, Immutable, Alias("diststore.backupstart")]
public sealed record BackupStart(
    [property: Id(0)] BackupOutcome Outcome,
    [property: Id(1)] string Node,
    [property: Id(2)] Guid Id
);

/// <summary>The next bytes of a backup.</summary>
/// <param name="Bytes">The bytes; empty at the end; <see langword="null"/> if the backup has failed.</param>
[GenerateSerializer, Immutable, Alias("diststore.backuppart")]
public sealed record BackupPart([property: Id(0)] byte[]? Bytes);
