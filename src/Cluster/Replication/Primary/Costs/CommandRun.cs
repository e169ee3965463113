using Diststore.Core.Model.Commands;

namespace Diststore.Cluster.Replication.Primary.Costs;

/// <summary>A command on a command thread.</summary>
/// <param name="Current">The command.</param>
/// <param name="Evaluation">The evaluation of its batch or its query.</param>
internal sealed record CommandRun(RunningCommand Current, Task Evaluation)
{
    public Command Command => Current.Command;

    public long BeganAt => Current.BeganAt;
}
