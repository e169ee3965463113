using System.ComponentModel;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Load.Wide;

/// <summary>Waits for readable sockets. Unlike <c>Socket.Select</c>, a wait costs no more with many sockets.</summary>
internal sealed class Epoll : IDisposable
{
    private const int Add = 1;
    private const int Readable = 1;
    private const int Interrupted = 4;

    // An epoll_event has 32 bits of events and 64 bits of data. Only x64 has no padding between them.
    private static readonly int IntsPerEvent = RuntimeInformation.ProcessArchitecture == Architecture.X64 ? 3 : 4;

    private readonly SafeFileHandle _handle = new(Check(Create(0)), ownsHandle: true);
    private readonly int[] _events;

    public Epoll(Socket[] sockets)
    {
        _events = new int[sockets.Length * IntsPerEvent];
        for (int i = 0; i < sockets.Length; i++)
        {
            int[] interest = [Readable, 0, 0, 0];
            interest[IntsPerEvent - 2] = i;
            Check(Control(_handle, Add, sockets[i].SafeHandle, interest));
        }
    }

    /// <summary>Returns the index of a socket that the last wait has found.</summary>
    public int this[int position] => _events[((position + 1) * IntsPerEvent) - 2];

    /// <summary>Returns the number of readable sockets; 0 after the timeout.</summary>
    public int Wait(int milliseconds)
    {
        int count = Wait(_handle, _events, _events.Length / IntsPerEvent, milliseconds);
        return count < 0 && Marshal.GetLastPInvokeError() == Interrupted ? 0 : Check(count);
    }

    public void Dispose() => _handle.Dispose();

    private static int Check(int result) => result >= 0 ? result : throw new Win32Exception();

    [DllImport("libc", EntryPoint = "epoll_create1", SetLastError = true)]
    private static extern int Create(int flags);

    [DllImport("libc", EntryPoint = "epoll_ctl", SetLastError = true)]
    private static extern int Control(SafeHandle epoll, int operation, SafeHandle socket, int[] interest);

    [DllImport("libc", EntryPoint = "epoll_wait", SetLastError = true)]
    private static extern int Wait(SafeHandle epoll, [Out] int[] events, int maxEvents, int milliseconds);
}
