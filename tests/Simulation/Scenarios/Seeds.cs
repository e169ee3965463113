using System.Collections.Concurrent;

namespace Diststore.Simulation.Scenarios;

/// <summary>Runs many simulations.</summary>
internal static class Seeds
{
    /// <summary>
    /// Runs each seed of a range, whose end is excluded. One runs on each core: without that limit the thread pool adds
    /// threads, and the garbage collector must copy the live objects of all their clusters.
    /// </summary>
    public static void Run(int from, int to, Action<int> run) =>
        Parallel.ForEach(
            Partitioner.Create(Enumerable.Range(from, to - from), EnumerablePartitionerOptions.NoBuffering),
            new ParallelOptions { MaxDegreeOfParallelism = Environment.ProcessorCount },
            run
        );
}
