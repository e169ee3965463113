using System.ComponentModel.DataAnnotations;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>LocalCache</c>.</summary>
public sealed record LocalCacheOptions
{
    /// <summary>
    /// Memory for the local cache: the copies of keys that this process keeps to answer reads itself.
    /// </summary>
    /// <value>1 MiB to 1024 GiB</value>
    [Range(typeof(ByteSize), "0", "1024 GiB")]
    public ByteSize MaxBytes { get; set; } = ByteSize.FromMiB(256);

    /// <summary>
    /// The maximum age of data in a read, unless the request allows more. Use the same value on all nodes.
    /// </summary>
    [Range(typeof(Duration), "00:00:00.05", "1.00:00:00")] // timers use multiples of it, and allow only 49 days
    public Duration MaxStaleness { get; set; } = new(TimeSpan.FromSeconds(1));
}
