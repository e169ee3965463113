using System.Globalization;

namespace Diststore.Server.Limits;

/// <summary>Divides the file descriptors between clients and the process's own needs. Thread-safe.</summary>
/// <param name="limit">The number of files that the process may open.</param>
/// <param name="reserved">The number that the process needs for itself.</param>
/// <param name="wanted">The setting <c>Limits:MaxConnections</c>.</param>
/// <param name="time">The clock.</param>
internal sealed class FileDescriptors(int limit, int reserved, int wanted, TimeProvider time)
{
    private const string LimitsFile = "/proc/self/limits";
    private const string LimitName = "Max open files";

    // Under a very low limit, clients still get one in this many descriptors. Otherwise the process would be useless.
    private const int MinShareDivisor = 16;

    private static readonly TimeSpan WarningLifetime = TimeSpan.FromMinutes(1);

    private long _reachedAt; // written before _wasReached
    private volatile bool _wasReached;

    /// <summary>The limit of this process; <see cref="int.MaxValue"/> on systems other than Linux.</summary>
    public static int ProcessLimit { get; } = ReadLimit();

    /// <summary>The number of connections that clients may have.</summary>
    public int MaxConnections { get; } = Math.Min(wanted, Math.Max(limit - reserved, limit / MinShareDivisor));

    /// <summary>The reason why <see cref="MaxConnections"/> is below the setting, or null.</summary>
    public string? Shortage =>
        MaxConnections == wanted
            ? null
            : $"this process may open only {limit} files, so it takes {MaxConnections} client connections instead of "
                + $"{wanted}; raise 'ulimit -n' or LimitNOFILE to {wanted + reserved}";

    /// <summary>One warning for operators if the shortage has recently cost a connection; otherwise empty.</summary>
    public IReadOnlyList<string> Warnings
    {
        get
        {
            bool isRecent = _wasReached && time.GetElapsedTime(Volatile.Read(ref _reachedAt)) < WarningLifetime;
            return isRecent && Shortage is not null ? [$"clients lack file descriptors: {Shortage}"] : [];
        }
    }

    /// <summary>Records that a new connection has found <see cref="MaxConnections"/> reached.</summary>
    public void OnReached()
    {
        Volatile.Write(ref _reachedAt, time.GetTimestamp());
        _wasReached = true;
    }

    // .NET has raised the soft limit to the hard one by now.
    private static int ReadLimit()
    {
        try
        {
            string line = File.ReadLines(LimitsFile)
                .FirstOrDefault(static line => line.StartsWith(LimitName, StringComparison.Ordinal), LimitName);
            string soft = line[LimitName.Length..].TrimStart().Split(' ')[0];
            return int.TryParse(soft, CultureInfo.InvariantCulture, out int number) ? number : int.MaxValue;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return int.MaxValue; // another system, or a sandbox
        }
    }
}
