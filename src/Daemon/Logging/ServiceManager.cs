using System.Globalization;
using System.Net.Sockets;
using System.Text;

namespace Diststore.Logging;

/// <summary>The service manager of this process, usually systemd. Implements sd_notify(3).</summary>
/// <param name="address">The socket from NOTIFY_SOCKET: a path, or <c>@</c> and an abstract name.</param>
/// <param name="watchdogTime">The watchdog timeout, or <see langword="null"/>.</param>
internal sealed class ServiceManager(string address, TimeSpan? watchdogTime)
{
    private const int MaxAddress = 107; // bytes; the size of sun_path without its final NUL

    /// <summary>The manager ends the process after this time without a notification. Null without a watchdog.</summary>
    public TimeSpan? WatchdogTime => watchdogTime;

    /// <summary>Returns the manager of this process, or <see langword="null"/>.</summary>
    public static ServiceManager? FromEnvironment()
    {
        string? address = Environment.GetEnvironmentVariable("NOTIFY_SOCKET");
        if (address is not { Length: > 1 } || address[0] is not ('/' or '@') || Encoding.UTF8.GetByteCount(address) > MaxAddress)
        {
            return null;
        }

        // WATCHDOG_PID may name a parent process. Its watchdog does not apply here.
        string? watched = Environment.GetEnvironmentVariable("WATCHDOG_PID");
        bool isForThisProcess = string.IsNullOrEmpty(watched) || watched == Environment.ProcessId.ToString(CultureInfo.InvariantCulture);
        bool isTimed = long.TryParse(
            Environment.GetEnvironmentVariable("WATCHDOG_USEC"), NumberStyles.None, CultureInfo.InvariantCulture, out long microseconds);
        return new ServiceManager(address, isForThisProcess && isTimed && microseconds > 0 ? TimeSpan.FromMicroseconds(microseconds) : null);
    }

    /// <summary>Sends lines of <c>NAME=value</c>. Never blocks. Returns false if sending fails.</summary>
    public bool TryNotify(string state)
    {
        try
        {
            using var socket = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified) { Blocking = false };
            socket.Connect(new UnixDomainSocketEndPoint(address[0] == '@' ? $"\0{address[1..]}" : address));
            return socket.Send(Encoding.UTF8.GetBytes(state)) > 0;
        }
        catch (SocketException)
        {
            // The manager is busy or restarts. The caller tries again.
            return false;
        }
    }
}
