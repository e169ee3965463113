namespace Diststore.Server.Connections;

/// <summary>
/// Runs socket completions inline, on the thread that polls the sockets, instead of on the thread pool. With the thread
/// pool, a read of a local value takes 25 % more processor time. Inline code must not block, because it would delay
/// other connections.
/// </summary>
public static class SocketCompletions
{
    // Read by System.Net.Sockets when it is first used.
    private const string VariableName = "DOTNET_SYSTEM_NET_SOCKETS_INLINE_COMPLETIONS";

    /// <summary>
    /// Applies to the whole process. Call this method before the first socket is created. An existing value of the
    /// environment variable is kept.
    /// </summary>
    public static void RunInline()
    {
        string value = Environment.GetEnvironmentVariable(VariableName) ?? "1";
        Environment.SetEnvironmentVariable(VariableName, value);
    }
}
