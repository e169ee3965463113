using System.ComponentModel;
using System.Runtime.InteropServices;

namespace Diststore.Logging;

/// <summary>
/// Writes to standard output or error by system calls. The stream of <see cref="Console"/> holds the console's lock
/// while it blocks, and hides that the reader has closed the pipe.
/// </summary>
internal static partial class StandardStream
{
    public const int Output = 1;
    public const int Error = 2;

    private const int Interrupted = 4;
    private const int TryAgainOnLinux = 11;
    private const int TryAgainOnMac = 35;
    private const short PollOut = 4;

    /// <summary>Writes at least one byte, and returns the number of bytes written. May block.</summary>
    /// <exception cref="IOException">Writing failed.</exception>
    public delegate int Writer(ReadOnlySpan<byte> bytes);

    /// <summary>Returns a writer to <see cref="Output"/> or <see cref="Error"/>.</summary>
    public static Writer To(int descriptor)
    {
        if (OperatingSystem.IsWindows())
        {
            Stream stream = descriptor == Output ? Console.OpenStandardOutput() : Console.OpenStandardError();
            return bytes =>
            {
                stream.Write(bytes);
                return bytes.Length;
            };
        }

        return bytes => Write(descriptor, bytes);
    }

    private static int Write(int descriptor, ReadOnlySpan<byte> bytes)
    {
        while (true)
        {
            nint written = SystemWrite(descriptor, bytes, (nuint)bytes.Length);
            if (written >= 0)
            {
                return (int)written;
            }

            switch (Marshal.GetLastPInvokeError())
            {
                case Interrupted:
                    break;
                case TryAgainOnLinux or TryAgainOnMac:
                    // Another process has made the descriptor non-blocking. If the wait fails, so does the next write.
                    var wanted = new PollRequest { Descriptor = descriptor, Events = PollOut };
                    _ = SystemPoll(ref wanted, 1, -1);
                    break;
                case var error:
                    throw new IOException(new Win32Exception(error).Message);
            }
        }
    }

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint SystemWrite(int descriptor, ReadOnlySpan<byte> bytes, nuint count);

    [LibraryImport("libc", EntryPoint = "poll", SetLastError = true)]
    private static partial int SystemPoll(ref PollRequest request, nuint count, int timeoutMilliseconds);

    [StructLayout(LayoutKind.Sequential)]
    private struct PollRequest
    {
        public int Descriptor;
        public short Events;
        public short Returned;
    }
}
