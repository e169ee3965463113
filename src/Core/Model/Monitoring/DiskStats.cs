namespace Diststore.Core.Model.Monitoring;

/// <summary>The state of the disk that holds a node's data.</summary>
/// <param name="FsyncSeconds">
/// The 99th percentile of the durations of the latest fsyncs; <see langword="null"/> without recent ones.
/// </param>
/// <param name="FreeBytes">Free bytes of its file system; <see langword="null"/> if it cannot be read.</param>
/// <param name="SizeBytes">The total size of its file system.</param>
[GenerateSerializer, Immutable, Alias("diststore.diskactivity")]
public sealed record DiskStats(
    [property: Id(0)] double? FsyncSeconds,
    [property: Id(1)] long? FreeBytes,
    [property: Id(2)] long? SizeBytes
);
