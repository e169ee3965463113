namespace Diststore.Load.Wide;

/// <summary>The cases that share a geometric mean.</summary>
internal enum Kind
{
    Writes,
    Reads,
    Listings,
    Others,
}

/// <summary>One feature with one size of input.</summary>
/// <param name="Name">The name, which begins with the interface.</param>
/// <param name="Kind">The geometric mean that it counts for.</param>
/// <param name="Contenders">The load at each server. The first peer decides the order of the rows.</param>
/// <param name="Data">Stores what the case reads, when it is first used. Several cases can share it.</param>
internal sealed record Case(string Name, Kind Kind, Contender[] Contenders, Lazy<bool>? Data = null)
{
    /// <summary>The length of its turns, as a multiple of the usual one.</summary>
    public int TurnFactor { get; init; } = 1;

    /// <summary>
    /// Its own least ratios to peers, which replace those of its kind. A ratio of 0 means that it has no target.
    /// </summary>
    public (string Peer, double Ratio)[] Targets { get; init; } = [];

    public static Lazy<bool> Once(Action store) =>
        new(() =>
        {
            store();
            return true;
        });
}

/// <summary>A load on one server. Each load on the present build gets a row, unless it serves as a peer.</summary>
internal sealed record Contender(Server Server, Action<Turn> Load)
{
    /// <summary>The name of the system, or of a variant of the load that serves as a peer.</summary>
    public string Name { get; init; } = Server.System;

    public bool IsOurs => Name == Server.Ours;

    public bool IsPeerOf(Contender ours) => !IsOurs && (!Server.IsDiststore || Server.Place == ours.Server.Place);

    public Turn Run(TimeSpan duration, bool settles)
    {
        var turn = new Turn(Server.Processes, duration, settles);
        Load(turn);
        return turn;
    }
}
