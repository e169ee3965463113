using System.Globalization;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>
/// Operations on a cluster. An operation that changes the cluster is not retried if its outcome is unknown.
/// </summary>
public class ClusterOperations
{
    private const string Path = "/v1/cluster";

    private readonly CallRunner _runner;

#pragma warning disable CS8618 // A mock overrides the members that use the fields.
    /// <summary>Creates an instance for a mock, which must override each member that the test calls.</summary>
    protected ClusterOperations() { }
#pragma warning restore CS8618

    internal ClusterOperations(CallRunner runner) => _runner = runner;

    /// <summary>Returns the masters and all live nodes.</summary>
    /// <exception cref="DiststoreException">No node responded.</exception>
    public virtual Task<ClusterState> GetAsync(CancellationToken cancellationToken = default) =>
        RunAsync(new Call("cluster", HttpMethod.Get, Path, RetryCondition.Always), cancellationToken);

    /// <summary>Checks whether any of the addresses can serve reads.</summary>
    /// <exception cref="DiststoreException">No node responded.</exception>
    public virtual Task<bool> IsReadyAsync(CancellationToken cancellationToken = default)
    {
        var call = new Call("ready", HttpMethod.Get, "/health/ready", RetryCondition.Always);
        return _runner.RunAsync(call, Parse, cancellationToken);

        static ParsedResponse<bool>? Parse(ServerResponse response, Problem? problem) =>
            response.Status switch
            {
                200 => new(true),
                _ when problem?.Code == DiststoreProblem.NotKnown => new(false),
                _ => null,
            };
    }

    /// <summary>Moves the role of a master to another node.</summary>
    /// <remarks>If the primary's successor still copies the data, the cluster waits up to 20 seconds for it.</remarks>
    /// <param name="node">The master's name, or null for the node that responds.</param>
    /// <param name="cancellationToken">Cancels the wait, but not the operation.</param>
    /// <exception cref="DiststoreRequestException">
    /// The node is not a master, or no other node can take over the role.
    /// </exception>
    public virtual Task<ClusterState> StepDownAsync(string? node = null, CancellationToken cancellationToken = default)
    {
        string query = node is null ? "" : $"?node={Keys.Escape(node)}";
        return ChangeAsync("step_down", $"{Path}/step-down{query}", cancellationToken);
    }

    /// <summary>
    /// Reserves the role of a master that will be stopped, so that no other node replaces that master.
    /// </summary>
    /// <param name="node">The master's name.</param>
    /// <param name="duration">Up to one day, in whole seconds. Zero ends the restart grace.</param>
    /// <param name="cancellationToken">Cancels the wait, but not the operation.</param>
    /// <exception cref="DiststoreRequestException">The node is not a master in sync.</exception>
    public virtual Task<ClusterState> SetMaintenanceAsync(
        string node,
        TimeSpan duration,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentException.ThrowIfNullOrEmpty(node);
        string seconds = ((long)duration.TotalSeconds).ToString(CultureInfo.InvariantCulture);
        return ChangeAsync(
            "maintenance",
            $"{Path}/maintenance?node={Keys.Escape(node)}&for={seconds}",
            cancellationToken
        );
    }

    /// <summary>Makes a node the primary of a new timeline. Acknowledged writes may be lost.</summary>
    /// <param name="node">The node's name.</param>
    /// <param name="acceptDataLoss">
    /// If false, the cluster refuses the election, and the refusal describes each node's data.
    /// </param>
    /// <param name="cancellationToken">Cancels the wait, but not the operation.</param>
    /// <exception cref="DiststoreRequestException">The cluster refuses the election.</exception>
    public virtual Task<ClusterState> ForceElectionAsync(
        string node,
        bool acceptDataLoss,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentException.ThrowIfNullOrEmpty(node);
        string acceptQuery = acceptDataLoss ? "&accept-data-loss=yes" : "";
        return ChangeAsync(
            "force_election",
            $"{Path}/force-election?node={Keys.Escape(node)}{acceptQuery}",
            cancellationToken
        );
    }

    /// <summary>Streams a consistent backup from a master. An incomplete backup cannot be restored.</summary>
    /// <returns>A stream that the caller must dispose.</returns>
    /// <exception cref="DiststoreException">No master can create a backup.</exception>
    public virtual Task<Stream> OpenBackupAsync(CancellationToken cancellationToken = default)
    {
        // A backup changes nothing, so the request can always be retried.
        var call = new Call("backup", HttpMethod.Post, $"{Path}/backup", RetryCondition.Always);
        return _runner.OpenAsync(call, cancellationToken);
    }

    /// <summary>Reports that a backup is on disk, for the command-line program.</summary>
    internal Task ReportBackupStoredAsync(CancellationToken cancellationToken)
    {
        var call = new Call("backup_stored", HttpMethod.Post, $"{Path}/backup/stored", RetryCondition.Always);
        return _runner.RunAsync<bool>(
            call,
            static (response, _) => response.Status == 204 ? new(true) : null,
            cancellationToken
        );
    }

    /// <summary>Returns the cluster's time, by which entries expire, for the command-line program.</summary>
    internal Task<DateTimeOffset> GetTimeAsync(CancellationToken cancellationToken)
    {
        var call = new Call("time", HttpMethod.Get, "/v1/time", RetryCondition.Always);
        return _runner.RunJsonAsync(
            call,
            ApiJson.Default.TimeResponse,
            static (body, _) => body.Time,
            cancellationToken
        );
    }

    /// <summary>Returns the size of all keys and values, for the command-line program.</summary>
    internal Task<long> GetDataBytesAsync(CancellationToken cancellationToken)
    {
        var call = new Call("databases", HttpMethod.Get, "/v1/databases", RetryCondition.Always);
        return _runner.RunJsonAsync(
            call,
            ApiJson.Default.DatabasesResponse,
            static (body, _) => body.SizeBytes,
            cancellationToken
        );
    }

    /// <summary>Returns the latest events, the newest first. Only the command-line program uses this method.</summary>
    internal Task<ClusterEvent[]> GetEventsAsync(int limit, CancellationToken cancellationToken)
    {
        string target = string.Create(CultureInfo.InvariantCulture, $"/v1/events?limit={limit}");
        var call = new Call("events", HttpMethod.Get, target, RetryCondition.Always);
        return _runner.RunJsonAsync(call, ApiJson.Default.EventsResponse, ParseEvents, cancellationToken);
    }

    /// <summary>Returns what the primary spends its time on, for the command-line program.</summary>
    internal Task<SlowResponse> GetSlowAsync(CancellationToken cancellationToken) =>
        _runner.RunJsonAsync(
            new Call("slow", HttpMethod.Get, "/v1/slow", RetryCondition.Always),
            ApiJson.Default.SlowResponse,
            static (body, _) => body,
            cancellationToken
        );

    /// <summary>Returns the access tokens and the cluster-wide settings, for the command-line program.</summary>
    internal Task<ConfigurationResponse> GetConfigurationAsync(CancellationToken cancellationToken)
    {
        var call = new Call("configuration", HttpMethod.Get, $"{Path}/configuration", RetryCondition.Always);
        return _runner.RunJsonAsync(
            call,
            ApiJson.Default.ConfigurationResponse,
            static (body, _) => body,
            cancellationToken
        );
    }

    /// <summary>Changes access tokens or cluster-wide settings, for the command-line program.</summary>
    internal Task<ConfigurationChangeResponse> ConfigureAsync(
        ConfigurationRequest request,
        CancellationToken cancellationToken
    )
    {
        byte[] json = JsonSerializer.SerializeToUtf8Bytes(request, ApiJson.Default.ConfigurationRequest);
        var call = new Call("configure", HttpMethod.Post, $"{Path}/configuration", RetryCondition.IfNothingDone)
        {
            Content = () => ApiJson.Content(json),
            IsLongRunning = true,
        };
        return _runner.RunJsonAsync(
            call,
            ApiJson.Default.ConfigurationChangeResponse,
            static (body, _) => body,
            cancellationToken
        );
    }

    private Task<ClusterState> ChangeAsync(string operation, string target, CancellationToken cancellationToken)
    {
        var call = new Call(operation, HttpMethod.Post, target, RetryCondition.IfNothingDone) { IsLongRunning = true };
        return RunAsync(call, cancellationToken);
    }

    private Task<ClusterState> RunAsync(Call call, CancellationToken cancellationToken) =>
        _runner.RunJsonAsync(call, ApiJson.Default.ClusterState, ParseState, cancellationToken);

    private static ClusterEvent[] ParseEvents(EventsResponse body, ServerResponse response)
    {
        ApiJson.CheckNoNulls(body.Events);
        return body.Events;
    }

    private static ClusterState ParseState(ClusterState state, ServerResponse response)
    {
        ApiJson.CheckNoNulls(state.Nodes);
        ApiJson.CheckNoNulls(state.Masters?.Missing ?? []);
        return state;
    }
}
