namespace Diststore.Core.Model.Views;

/// <summary>A master in sync that answers, but much more slowly than the other one. Every write waits for it.</summary>
/// <param name="Id">The slow master.</param>
/// <param name="Delay">The median of its delay: the round trip of a ping, plus the time of an fsync.</param>
/// <param name="Other">The name of the other master.</param>
/// <param name="OtherDelay">The median of the other master's delay.</param>
/// <param name="CanBeReplaced">True if a third node can become a master.</param>
[GenerateSerializer, Immutable, Alias("diststore.limpingmaster")]
public sealed record LimpingMaster(
    [property: Id(0)] MasterId Id,
    [property: Id(1)] TimeSpan Delay,
    [property: Id(2)] string Other,
    [property: Id(3)] TimeSpan OtherDelay,
    [property: Id(4)] bool CanBeReplaced
)
{
    /// <summary>Returns both delays and the advice for operators, without a full stop.</summary>
    /// <param name="view">The newest view.</param>
    /// <param name="minInSync">The setting <c>Masters:MinInSync</c>.</param>
    internal string Describe(MasterView view, int minInSync)
    {
        string delays = $"a ping and an fsync take {Format(Delay)}, against {Format(OtherDelay)} on {Other}";
        if (!CanBeReplaced)
        {
            return $"{delays}; no other node can replace it, so repair its machine, or add a node";
        }

        // The first step-down of a primary only makes it the secondary.
        string command = $"'diststore step-down {Id.Name}'";
        string commands = view.Primary == Id ? $"{command} and then again {command}" : command;
        string price = minInSync > 1 ? " (writes are refused until another node has copied the data)" : "";
        return $"{delays}; to replace it, run {commands}{price}";
    }

    private static string Format(TimeSpan delay) => $"{(long)Math.Ceiling(delay.TotalMilliseconds)} ms";
}
