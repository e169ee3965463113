namespace Diststore.Client;

/// <summary>An event of the cluster, such as an election or a lost node.</summary>
internal sealed record ClusterEvent(
    string Id,
    DateTimeOffset Time,
    string Node,
    string Kind,
    string Level,
    string Text,
    string? Detail = null
);
