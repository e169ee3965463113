using System.Globalization;

namespace Diststore.Client;

/// <summary>Operations on a cluster. A change with an unknown outcome is not retried.</summary>
public sealed class ClusterOperations
{
    private const string Path = "/v1/cluster";

    private readonly CallRunner _runner;
    private readonly TimeSpan _readTimeout;

    internal ClusterOperations(CallRunner runner, TimeSpan readTimeout) =>
        (_runner, _readTimeout) = (runner, readTimeout);

    /// <summary>Returns the masters and all live nodes.</summary>
    /// <exception cref="DiststoreException">No node responded.</exception>
    public Task<ClusterState> GetAsync(CancellationToken cancellationToken = default) =>
        RunAsync(new Call("cluster", HttpMethod.Get, Path, RetryCondition.Always), cancellationToken);

    /// <summary>Checks whether any of the addresses can serve reads.</summary>
    /// <exception cref="DiststoreException">No node responded.</exception>
    public Task<bool> IsReadyAsync(CancellationToken cancellationToken = default) =>
        _runner.RunAsync<bool>(
            new Call("ready", HttpMethod.Get, "/health/ready", RetryCondition.Always),
            static (response, problem, _) =>
                new(
                    response.Status == 200 || problem?.Code == DiststoreProblem.NotKnown
                        ? new ParsedResponse<bool>(response.Status == 200)
                        : ParsedResponse<bool>.None
                ),
            cancellationToken
        );

    /// <summary>Moves the role of a master to another node.</summary>
    /// <param name="node">The master's name, or null for the node that responds.</param>
    /// <param name="cancellationToken">Cancels the wait, but not the operation.</param>
    /// <exception cref="DiststoreRequestException">It is not a master, or no node can take its role.</exception>
    public Task<ClusterState> StepDownAsync(string? node = null, CancellationToken cancellationToken = default) =>
        ChangeAsync(
            "step_down",
            $"{Path}/step-down{(node is null ? "" : $"?node={Keys.Escape(node)}")}",
            cancellationToken
        );

    /// <summary>Reserves the role of a master that will be stopped, so that no other node replaces it.</summary>
    /// <param name="node">The master's name.</param>
    /// <param name="duration">Up to one day, in whole seconds. Zero ends the reservation.</param>
    /// <param name="cancellationToken">Cancels the wait, but not the operation.</param>
    /// <exception cref="DiststoreRequestException">It is not a master in sync.</exception>
    public Task<ClusterState> SetMaintenanceAsync(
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

    /// <summary>Makes a node the primary of a new history. Acknowledged writes may be lost.</summary>
    /// <param name="node">The node's name.</param>
    /// <param name="acceptDataLoss">If false, the cluster refuses and describes each node's data.</param>
    /// <param name="cancellationToken">Cancels the wait, but not the operation.</param>
    /// <exception cref="DiststoreRequestException">The cluster refuses the election.</exception>
    public Task<ClusterState> ForceElectionAsync(
        string node,
        bool acceptDataLoss,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentException.ThrowIfNullOrEmpty(node);
        string accepts = acceptDataLoss ? "&accept-data-loss=yes" : "";
        return ChangeAsync(
            "force_election",
            $"{Path}/force-election?node={Keys.Escape(node)}{accepts}",
            cancellationToken
        );
    }

    /// <summary>Streams a consistent backup from a master. An incomplete backup cannot be restored.</summary>
    /// <returns>A stream that the caller must dispose.</returns>
    /// <exception cref="DiststoreException">No master can create a backup.</exception>
    public Task<Stream> OpenBackupAsync(CancellationToken cancellationToken = default) =>
        _runner.RunAsync<Stream>(
            new Call("backup", HttpMethod.Post, $"{Path}/backup", RetryCondition.Always), // changes nothing
            async (response, _, token) =>
                response.Status != 200
                    ? ParsedResponse<Stream>.None
                    : new(
                        new TimedStream(
                            await response.OpenAsync(token).ConfigureAwait(false),
                            _readTimeout,
                            _runner.Time
                        )
                    ),
            cancellationToken
        );

    /// <summary>Returns the latest events, the newest first. For the command line.</summary>
    internal Task<ClusterEvent[]> GetEventsAsync(int limit, CancellationToken cancellationToken) =>
        _runner.RunAsync<ClusterEvent[]>(
            new Call(
                "events",
                HttpMethod.Get,
                string.Create(CultureInfo.InvariantCulture, $"/v1/events?limit={limit}"),
                RetryCondition.Always
            ),
            static async (response, _, token) =>
            {
                if (response.Status != 200)
                {
                    return ParsedResponse<ClusterEvent[]>.None;
                }

                EventsResponse body = await response
                    .ReadJsonAsync(ApiJson.Default.EventsResponse, token)
                    .ConfigureAwait(false);
                return new([.. ApiJson.WithoutNull(body.Events)]);
            },
            cancellationToken
        );

    private Task<ClusterState> ChangeAsync(string operation, string target, CancellationToken cancellationToken) =>
        RunAsync(
            new Call(operation, HttpMethod.Post, target, RetryCondition.IfNothingDone) { IsLongRunning = true },
            cancellationToken
        );

    private Task<ClusterState> RunAsync(Call call, CancellationToken cancellationToken) =>
        _runner.RunAsync<ClusterState>(
            call,
            async (response, _, token) =>
            {
                if (response.Status != 200)
                {
                    return ParsedResponse<ClusterState>.None;
                }

                ClusterState state = await response
                    .ReadJsonAsync(ApiJson.Default.ClusterState, token)
                    .ConfigureAwait(false);
                ApiJson.WithoutNull(state.Nodes);
                ApiJson.WithoutNull(state.Masters?.Missing ?? []);
                return new(state);
            },
            cancellationToken
        );
}
