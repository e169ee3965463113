using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text;
using Diststore.Grains;
using Diststore.Silo.Multicast;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Silo.Tests;

public sealed class DatagramSocketsTests : IDisposable
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    private readonly Socket _peer = new(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
    private readonly ServiceProvider _services = new ServiceCollection().AddMetrics().BuildServiceProvider();
    private readonly BlockingCollection<(string Sender, byte[] Datagram)> _taken = [];
    private readonly IPEndPoint _own;
    private readonly DatagramSockets _sockets;

    public DatagramSocketsTests()
    {
        _peer.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        using (var free = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp))
        {
            free.Bind(new IPEndPoint(IPAddress.Loopback, 0));
            _own = (IPEndPoint)free.LocalEndPoint!;
        }

        var settings = new SiloSettings
        {
            Node = { Name = "a" },
            Silo = { Port = _own.Port },
            Multicast = { Enabled = false },
        };
        var membership = new FakeMembership(("a", _own), ("b", (IPEndPoint)_peer.LocalEndPoint!));
        _sockets = new DatagramSockets(
            settings,
            new ClusterMembers(membership, membership, "a"),
            _services.GetRequiredService<IMeterFactory>()
        );
        _sockets.Open();
    }

    public void Dispose()
    {
        _sockets.Dispose();
        _peer.Dispose();
        _services.Dispose();
        _taken.Dispose();
    }

    [Fact]
    public async Task Datagrams_of_members_are_received_until_the_stop()
    {
        using var stop = new CancellationTokenSource();
        Task receiving = _sockets.ReceiveAsync(
            (sender, datagram) => _taken.Add((sender, datagram.ToArray())),
            stop.Token
        );
        using (var stranger = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp))
        {
            stranger.SendTo("unknown"u8, SocketFlags.None, _own);
        }

        _peer.SendTo(new byte[DatagramSockets.MaxDatagramBytes + 1], SocketFlags.None, _own);
        _peer.SendTo("known"u8, SocketFlags.None, _own);
        Assert.True(_taken.TryTake(out (string Sender, byte[] Datagram) first, Deadline));
        Assert.Equal("b", first.Sender);
        Assert.Equal("known"u8.ToArray(), first.Datagram);
        Assert.False(receiving.IsCompleted);

        await stop.CancelAsync();
        await receiving.WaitAsync(Deadline);
        _peer.SendTo("late"u8, SocketFlags.None, _own);
        Assert.False(_taken.TryTake(out _));
        _sockets.Send("b", "still sent"u8);
        Assert.Equal(10, await _peer.ReceiveAsync(new byte[100]).WaitAsync(Deadline));
    }

    [Fact]
    public async Task Exceptions_of_the_handler_are_reported()
    {
        Task receiving = _sockets.ReceiveAsync(
            static (_, _) => throw new InvalidDataException("broken"),
            CancellationToken.None
        );
        _peer.SendTo("known"u8, SocketFlags.None, _own);
        await Assert.ThrowsAsync<InvalidDataException>(() => receiving.WaitAsync(Deadline));
    }

    [Fact]
    public async Task It_ends_when_its_sockets_close()
    {
        Task receiving = _sockets.ReceiveAsync(static (_, _) => { }, CancellationToken.None);
        _sockets.Dispose();
        await receiving.WaitAsync(Deadline);
    }

    // A datagram stays in the socket's buffer while the kernel asks for the receiver's hardware address, for 3 s.
    [Fact, Trait("Category", "nightly")]
    public async Task Datagrams_for_machines_that_are_off_are_dropped_instead_of_blocking_the_sender()
    {
        Needs.Linux("a network namespace");
        Assert.SkipWhen(Programs.Find("ip") is null, "ip is not installed (Debian: apt-get install iproute2)");
        IPEndPoint[] machines = [.. Enumerable.Range(1, 40).Select(static n => IPEndPoint.Parse($"10.9.9.{n}:11111"))];
        var membership = new FakeMembership([.. machines.Select(static machine => ($"{machine.Address}", machine))]);
        IMeterFactory meters = _services.GetRequiredService<IMeterFactory>();
        using var sockets = new DatagramSockets(
            new SiloSettings
            {
                Node = { Address = membership.Name },
                Silo = { Port = machines[0].Port },
                Multicast = { Enabled = false },
            },
            new ClusterMembers(membership, membership, membership.Name),
            meters
        );
        long dropped = 0;
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name == "diststore.datagrams.failed" && instrument.Meter.Scope == meters)
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        listener.SetMeasurementEventCallback<long>((_, count, _, _) => dropped += count);
        listener.Start();

        InNewNetwork(membership.Name, sockets.Open);

        await Task.Run(Send).WaitAsync(Deadline);

        Assert.NotEqual(0, dropped);

        void Send()
        {
            for (int sent = 0; sent < 2000 && dropped == 0; sent++)
            {
                sockets.Send($"{machines[1 + (sent % 39)].Address}", new byte[DatagramSockets.MaxDatagramBytes]);
            }
        }
    }

    // The thread enters a namespace only for this call, and the sockets keep it alive. A new thread would inherit it,
    // so this uses neither tasks nor the class Process.
    private static void InNewNetwork(string address, Action open)
    {
        const int NewNetwork = 0x40000000; // CLONE_NEWNET
        string setUp =
            $"ip link add near up type veth peer name far && ip link set far up && ip addr add {address}/24 dev near";
        using SafeHandle former = File.OpenHandle("/proc/thread-self/ns/net");
        Assert.SkipWhen(Unshare(NewNetwork) != 0, "a network namespace needs root");
        try
        {
            Assert.Equal(0, RunShell(Encoding.ASCII.GetBytes($"{setUp}\0")));
            open();
        }
        finally
        {
            Assert.Equal(0, Enter(former, NewNetwork));
        }
    }

#pragma warning disable SYSLIB1054 // LibraryImport needs unsafe code
    [DllImport("libc", EntryPoint = "unshare"), DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int Unshare(int flags);

    [DllImport("libc", EntryPoint = "setns"), DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int Enter(SafeHandle space, int type);

    [DllImport("libc", EntryPoint = "system"), DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int RunShell(byte[] command);
#pragma warning restore SYSLIB1054
}
