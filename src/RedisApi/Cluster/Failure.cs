using Diststore.Redis.Resp;

namespace Diststore.RedisApi.Cluster;

/// <summary>The failure of a command. This process classifies it by its error code, as clients do.</summary>
/// <param name="Text">The text of the error reply, which begins with the code.</param>
internal sealed record Failure(string Text)
{
    public const string MaxClients = "ERR max number of clients reached";

    /// <summary>This process has no memory for the command or its reply at the moment.</summary>
    public static Failure NoMemory { get; } = NothingDone("Limits:MaxClientMemory is reached; try again");

    public static Failure EarlierFailed { get; } =
        NothingDone("the cluster has failed an earlier command of this connection; try again");

    public string Code { get; } = Text.Split(' ', 2)[0];

    /// <summary>True if the command had no effect, and can be repeated.</summary>
    public bool IsNothingDone => Code == "LOADING";

    /// <summary>True if the command may or may not take effect.</summary>
    public bool IsUnknown => Code == "UNKNOWN";

    /// <summary>True if the cause is the cluster, and not the command.</summary>
    public bool IsClusterFailure => IsNothingDone || IsUnknown;

    /// <summary>True if the client's access token does not allow the command.</summary>
    public bool IsDenied => Code is "NOPERM" or "NOAUTH" or "WRONGPASS";

    /// <summary>Returns a failure with the code that Redis uses while it starts, so that clients retry.</summary>
    public static Failure NothingDone(string? reason) => new($"LOADING nothing was done: {reason}");

    /// <summary>Returns the failure of a write whose outcome is unknown.</summary>
    public static Failure Unknown(string reason) => new($"UNKNOWN the write may have taken effect: {reason}");

    public CommandException ToException() => new(Text);
}
