using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Paxos;

/// <summary>The timeouts of the voters and their clients.</summary>
/// <param name="ReplyTimeout">The setting <c>Masters:ReplyTimeout</c>, from which all of them follow.</param>
public sealed record VoterTimeouts(TimeSpan ReplyTimeout)
{
    /// <summary>The timeouts for the default of the setting.</summary>
    public static VoterTimeouts Default { get; } = new(TimeSpan.FromSeconds(1));

    /// <summary>The timeout of a call between voters that is no vote.</summary>
    public TimeSpan Call => new FailureTimeouts(ReplyTimeout).Disk;

    /// <summary>The timeout of a vote or a read. It can wait for two fsyncs: a running one, and then its own.</summary>
    public TimeSpan Vote => 2 * Call;

    /// <summary>The time after which a proposer stops repeating a failed round, and a client a failed read.</summary>
    public TimeSpan Retries => 3 * Call;

    /// <summary>The timeout of a client's call to a voter. The client then sends its change again.</summary>
    public TimeSpan Attempt => Retries + Vote;
}
