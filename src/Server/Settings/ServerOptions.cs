using Diststore.Server.Calls;
using Diststore.Server.Limits;
using Diststore.Server.Settings.Cluster;
using Diststore.Server.Settings.Sections;

namespace Diststore.Server.Settings;

/// <summary>The settings that the HTTP API and the Redis ports share, and the values that follow from them.</summary>
public sealed class ServerOptions
{
    /// <summary>
    /// The name of this node or gateway. It must equal the node name in the results of this process's reads and writes.
    /// </summary>
    public string Name { get; set; } = "";

    /// <summary>The access tokens and the cluster-wide settings. By default, requests need no token.</summary>
    public ConfigurationCopy Configuration { get; set; } = new(requiresTokens: false);

    /// <summary>The setting <c>Limits:MaxValueBytes</c>, as the length of an array.</summary>
    public int MaxValueBytes => (int)Limits.MaxValueBytes.Bytes;

    /// <summary>The setting <c>Limits:MaxConnections</c>, or less if the process lacks file descriptors.</summary>
    public int MaxConnections => Descriptors?.MaxConnections ?? Limits.MaxConnections;

    /// <summary>The times for which requests wait for the cluster.</summary>
    public WaitTimes WaitTimes => new(Limits.FailoverTimeout.Value, Redis.MaxCommandTime.Value);

    /// <summary>Becomes a service of the host.</summary>
    internal LimitsOptions Limits { get; init; } = new();

    /// <summary>Becomes a service too. Read its cluster-wide settings from <see cref="Configuration"/>.</summary>
    internal RedisOptions Redis { get; init; } = new();

    internal FileDescriptors? Descriptors { get; init; }

    internal bool AuditsWrites { get; set; }

    internal TimeSpan TlsHandshakeTimeout { get; set; } = TimeSpan.FromSeconds(5);
}
