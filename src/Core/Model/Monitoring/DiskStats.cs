namespace Diststore.Core.Model.Monitoring;

/// <summary>The state of the disk that holds a node's data.</summary>
/// <param name="FsyncSeconds">
/// The 99th percentile of the durations of the latest fsyncs; <see langword="null"/> if there was no recent fsync.
/// </param>
/// <param name="FreeBytes">The free bytes of the file system; <see langword="null"/> if they are unknown.</param>
/// <param name="SizeBytes">The total size of the file system, in bytes.</param>
[GenerateSerializer, Immutable, Alias("diststore.diskactivity")]
public sealed record DiskStats(
    [property: Id(0)] double? FsyncSeconds,
    [property: Id(1)] long? FreeBytes,
    [property: Id(2)] long? SizeBytes
);
