using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// Captures every datagram of a network and sends it again: at once, later, and modified. Some copies have an unknown
/// sender. One task runs it. The counters are thread-safe.
/// </summary>
internal sealed class DatagramNoise : IDisposable
{
    private const int AddressBytes = 4;
    private const int SourceAt = 12; // offset in the IPv4 header (RFC 791), as the next two
    private const int TargetAt = 16;
    private const int TimeToLiveAt = 8;
    private const int HeaderWords = 0x0F; // mask of the first byte: the length of the header in units of four bytes
    private const int UdpBytes = 8;
    private const int ChecksumAt = 6; // offset in the UDP header (RFC 768); a checksum of 0 means none
    private const int TypeAt = 5; // offset in a Diststore datagram, as the next one
    private const int BodyAt = 22;
    private const int Types = 5;
    private const byte OwnTimeToLive = 77; // hops; marks the datagrams that this class sent
    private const int MaxRecorded = 256; // datagrams

    private static readonly IPAddress Stranger = IPAddress.Parse("127.66.66.66");

    private readonly Socket _receiver;
    private readonly Socket _sender;
    private readonly Random _random = new(1);
    private readonly List<byte[]> _recorded = [];
    private long _repeated;
    private long _delayed;
    private long _modified;

    private DatagramNoise(Socket receiver, Socket sender) => (_receiver, _sender) = (receiver, sender);

    /// <summary>The numbers of datagrams that were sent again at once, sent again later, and modified.</summary>
    public (long Repeated, long Delayed, long Modified) Sent =>
        (Volatile.Read(ref _repeated), Volatile.Read(ref _delayed), Volatile.Read(ref _modified));

    /// <summary>Opens the sockets inside a network.</summary>
    public static async Task<DatagramNoise> OpenAsync(NetworkNamespace network)
    {
        Socket receiver = await network.MakeSocketAsync(static () =>
            new Socket(AddressFamily.InterNetwork, SocketType.Raw, ProtocolType.Udp)
        );
        Socket sender = await network.MakeSocketAsync(static () =>
            new Socket(AddressFamily.InterNetwork, SocketType.Raw, ProtocolType.Raw)
        );
        sender.SetSocketOption(SocketOptionLevel.IP, SocketOptionName.HeaderIncluded, true);
        sender.SetSocketOption(
            SocketOptionLevel.IP,
            SocketOptionName.MulticastInterface,
            IPAddress.Parse("127.1.2.1").GetAddressBytes()
        );
        return new DatagramNoise(receiver, sender);
    }

    /// <summary>Runs until cancelled.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        byte[] buffer = new byte[ushort.MaxValue];
        while (!stop.IsCancellationRequested)
        {
            int length;
            try
            {
                length = await _receiver.ReceiveAsync(buffer, SocketFlags.None, stop);
            }
            catch (OperationCanceledException)
            {
                return;
            }

            if (buffer[TimeToLiveAt] != OwnTimeToLive)
            {
                Repeat(buffer[..length]);
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _receiver.Dispose();
        _sender.Dispose();
    }

    private void Repeat(byte[] packet)
    {
        packet[TimeToLiveAt] = OwnTimeToLive;
        int udp = (packet[0] & HeaderWords) * 4;
        BinaryPrimitives.WriteUInt16BigEndian(packet.AsSpan(udp + ChecksumAt), 0);
        Send(packet, ref _repeated);

        int datagram = udp + UdpBytes;
        if (packet.Length > datagram + BodyAt)
        {
            Send(Changed(packet, at => at[datagram + TypeAt] = (byte)(1 + _random.Next(Types))), ref _modified);
            Send(
                Changed(packet, at => at[_random.Next(datagram + BodyAt, at.Length)] ^= (byte)(1 << _random.Next(8))),
                ref _modified
            );
            Send(Changed(packet, at => at[_random.Next(datagram, at.Length)] = (byte)_random.Next(256)), ref _modified);
            Send(Changed(packet, at => Stranger.GetAddressBytes().CopyTo(at, SourceAt)), ref _modified);
        }

        _recorded.Add(packet);
        if (_recorded.Count > MaxRecorded)
        {
            int old = _random.Next(_recorded.Count);
            Send(_recorded[old], ref _delayed);
            _recorded.RemoveAt(old);
        }
    }

    private static byte[] Changed(byte[] packet, Action<byte[]> change)
    {
        byte[] copy = [.. packet];
        change(copy);
        return copy;
    }

    private void Send(byte[] packet, ref long counter)
    {
        _sender.SendTo(packet, new IPEndPoint(new IPAddress(packet.AsSpan(TargetAt, AddressBytes)), 0));
        Interlocked.Increment(ref counter);
    }
}
