using System.Net;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// A network of several machines. Each machine is a network namespace, and a switch connects them. A separate voter
/// runs at the switch. The test connects from inside each machine, so it can always reach the programs.
/// </summary>
internal sealed class Lan : IDisposable
{
    private const string Bridge = "lan";

    private readonly List<NetworkNamespace> _machines = [];

    private Lan(int machines)
    {
        Server = NetworkNamespace.Create(AddressOf(254));
        try
        {
            // Send multicast to all ports: this network has no IGMP querier.
            Server.Link("add", Bridge, "type", "bridge", "mcast_snooping", "0");
            Server.Assign(Bridge);
            for (int number = 1; number <= machines; number++)
            {
                _machines.Add(NetworkNamespace.Create(AddressOf(number)));
                _machines[^1].Plug(Server, Bridge, $"port{number}");
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The machine of the switch.</summary>
    public NetworkNamespace Server { get; }

    /// <summary>The nodes' machines.</summary>
    public IReadOnlyList<NetworkNamespace> Machines => _machines;

    /// <summary>Creates a network.</summary>
    public static Lan Create(int machines) => new(machines);

    /// <summary>Cuts the link between two machines. Packets are dropped silently.</summary>
    public static void Cut(NetworkNamespace one, NetworkNamespace other)
    {
        one.DropFrom(other);
        other.DropFrom(one);
    }

    /// <summary>Cuts a machine off from all others, including that of the switch.</summary>
    public void CutOff(NetworkNamespace machine)
    {
        foreach (NetworkNamespace other in _machines.Append(Server).Where(other => other != machine))
        {
            Cut(machine, other);
        }
    }

    /// <summary>Heals all links.</summary>
    public void Heal()
    {
        foreach (NetworkNamespace machine in _machines.Append(Server))
        {
            machine.DropNothing();
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _machines.ForEach(static machine => machine.Dispose());
        Server.Dispose();
    }

    private static IPAddress AddressOf(int number) => new([10, 77, 0, (byte)number]);
}
