namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>A way in which a node goes away.</summary>
public enum Fault
{
    /// <summary>SIGKILL.</summary>
    Kill,

    /// <summary>SIGSTOP, until the other nodes miss it.</summary>
    Freeze,

    /// <summary>SIGTERM, as for a planned restart.</summary>
    Stop,
}

/// <summary>The roles of three nodes.</summary>
public enum NodeRole
{
    Primary,
    Secondary,
    Cache,
}
