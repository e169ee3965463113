namespace Diststore.Cluster.Paxos;

/// <summary>The texts that tell an operator why the voters cannot decide, and what to do. Pure functions.</summary>
internal static class VoterAdvice
{
    public const string NoMajority = "no majority of the voters answers";

    /// <summary>Returns why there is no majority of the voters, and what an operator can do.</summary>
    /// <param name="voters">The voters.</param>
    /// <param name="replies">The reply of each of <see cref="VoterSet.All"/>; null for a silent voter.</param>
    /// <param name="saveError">The error of this process' last write of its state, or null.</param>
    public static string ExplainNoMajority(VoterSet voters, VoterInfo?[] replies, string? saveError)
    {
        List<VoterId> silent = [];
        List<VoterId> replaced = []; // their address answers with another id
        HashSet<Guid> mayVoteAgain = [];
        foreach ((VoterId voter, VoterInfo? info) in voters.All.Zip(replies))
        {
            if (info is null)
            {
                silent.Add(voter);
                mayVoteAgain.Add(voter.Id);
            }
            else if (info.Id == voter.Id)
            {
                mayVoteAgain.Add(voter.Id);
            }
            else
            {
                replaced.Add(voter);
            }
        }

        string text = NoMajority;
        if (saveError is not null)
        {
            text += $"; {CannotSave(saveError)}";
        }

        if (silent.Count > 0)
        {
            text += $"; no answer from {AddressListOf(silent)}: if a node is off, start it";
        }

        if (!voters.HasMajority(mayVoteAgain))
        {
            text += silent.Count > 0 ? " first; then run 'diststore voters new'" : "; run 'diststore voters new'";
        }

        if (replaced.Count > 0)
        {
            text += "; these lost their folder or were restored to an earlier state, and do not count yet: ";
            text += AddressListOf(replaced);
        }

        return text;
    }

    public static string NoMajorityWithout(IEnumerable<VoterId> silent) =>
        $"{NoMajority}; missing: {AddressListOf(silent)}";

    public static string NewVotersCannotVote(VoterId[] members)
    {
        string addresses = string.Join(", ", members.Select(static voter => voter.Address));
        return $"no majority of {addresses} can vote now; start them, and try again";
    }

    public static string CannotSave(string error) => $"the voter of this node cannot write its state: {error}";

    public static string ForeignCluster(string[] addresses) =>
        $"{string.Join(", ", addresses)} belongs to another cluster";

    public static string OnlyForeignCluster(string[] addresses) =>
        $"{ForeignCluster(addresses)}; to join that one, delete the folder voter in Data:Path on this node";

    public static string SilentAtFirstStart(string[] addresses) =>
        $"at the first start, all voters must answer; these do not: {string.Join(", ", addresses)}";

    public static string JoinListsDiffer(string other, string[] otherList, string own, string[] ownList) =>
        $"{other} lists other voters than {own}: {string.Join(", ", otherList)} and {string.Join(", ", ownList)}";

    public static string SameVoterTwice(string first, string second, bool isSameProcess) =>
        isSameProcess
            ? $"{first} and {second} lead to the same node; Cluster:Join must name each voter once"
            : $"{first} and {second} are the same voter; one has a copy of the other's folder, which must be deleted";

    private static string AddressListOf(IEnumerable<VoterId> voters) =>
        string.Join(", ", voters.Select(static voter => voter.Address).Distinct().Order(StringComparer.Ordinal));
}
