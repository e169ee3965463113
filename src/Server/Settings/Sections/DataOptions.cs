using System.ComponentModel.DataAnnotations;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Data</c>.</summary>
public sealed record DataOptions
{
    /// <summary>Holds the data of this node only; created if missing. The disk must honour fsync.</summary>
    /// <value>a directory; with --nodes, each node has a subdirectory</value>
    /// <default>./data/NAME</default>
    public string? Path { get; set; }

    /// <summary>
    /// Quota for replicated keys and values. Above it, writes that store more get 507 or OOM, but deletes work.
    /// </summary>
    /// <value>a size, or 0 for no limit</value>
    public ByteSize MaxBytes { get; set; }

    /// <summary>Quota for the local-only keys and values of this node. Above it, new ones get 507.</summary>
    /// <value>a size, or 0 for no local-only entries</value>
    public ByteSize LocalMaxBytes { get; set; } = ByteSize.FromMiB(64);

    /// <summary>
    /// Memory for caching the data on disk. A master needs a further quarter for write buffers, and more besides: see
    /// docs/reference/limits.md.
    /// </summary>
    [Range(typeof(ByteSize), "1 MiB", "1024 GiB")]
    public ByteSize CacheBytes { get; set; } = ByteSize.FromMiB(256);
}
