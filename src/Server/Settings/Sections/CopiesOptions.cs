using System.ComponentModel.DataAnnotations;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Copies</c>.</summary>
public sealed record CopiesOptions
{
    /// <summary>Memory for copies.</summary>
    /// <value>1 MiB to 1024 GiB</value>
    [Range(typeof(ByteSize), "0", "1024 GiB")]
    public ByteSize MaxBytes { get; set; } = ByteSize.FromMiB(256);

    /// <summary>Reads return nothing older unless the request allows it. Use the same value on all nodes.</summary>
    [Range(typeof(Duration), "00:00:00.05", "1.00:00:00")] // timers add up several of it, and run at most 49 days
    public Duration MaxStaleness { get; set; } = new(TimeSpan.FromSeconds(1));
}
