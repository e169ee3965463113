namespace Diststore.Simulation.Harness;

/// <summary>Selects the kind of a simulated cluster, and the special faults of <see cref="SimCluster.Run"/>.</summary>
internal sealed record SimOptions
{
    /// <summary>The number of nodes.</summary>
    public int Nodes { get; init; } = 4;

    /// <summary>True if voters keep the registry's view; false if a server does.</summary>
    public bool UsesVoters { get; init; }

    /// <summary>The number of registries that run at once: one or two.</summary>
    public int Registries { get; init; } = 2;

    /// <summary>The smallest in-sync set with which the primary accepts writes.</summary>
    public int MinInSync { get; init; } = 1;

    /// <summary>The setting <c>Masters:AllowOneDisk</c>.</summary>
    public bool AllowsOneDisk { get; init; }

    /// <summary>The names of the nodes that may not become masters.</summary>
    public IReadOnlyCollection<string> Ineligible { get; init; } = [];

    /// <summary>The names of the nodes that may not become masters either, but count as voters.</summary>
    public IReadOnlyCollection<string> SmallVoters { get; init; } = [];

    /// <summary>True to destroy a disk every few seconds, and never the registry's view.</summary>
    public bool LosesDisksOften { get; init; }

    /// <summary>True to change <c>MinInSync</c> and the quota during the faults.</summary>
    public bool ChangesSettings { get; init; }

    /// <summary>True if the keys of the usual clients have a history.</summary>
    public bool HasHistory { get; init; }

    /// <summary>True to restore a backup once.</summary>
    public bool Restores { get; init; }

    /// <summary>True to roll back the disk of a master once.</summary>
    public bool RollsBackDisk { get; init; }

    /// <summary>True if commands get a second attempt with higher limits.</summary>
    public bool HasLargeCommands { get; init; }

    /// <summary>The maximum deviation of the rate of a node's clock from virtual time.</summary>
    public double MaxDrift { get; init; } = SimClock.MaxDrift;

    /// <summary>True if the nodes start with right wall clocks. Otherwise <see cref="SimTime"/> chooses.</summary>
    public bool AreClocksRight { get; init; }

    /// <summary>The pause of a watcher before each page. A page holds only a few changes.</summary>
    public TimeSpan WatcherPause { get; init; } = TimeSpan.FromMilliseconds(20);

    /// <summary>Receives each line of the nodes' logs.</summary>
    public Action<string>? OnLogged { get; init; }
}
