using Diststore.Redis.Resp;

namespace Diststore.Server.Redis.Cluster;

/// <summary>The reasons for which a command fails.</summary>
internal enum FailureKind
{
    /// <summary>The command is wrong, and would fail again.</summary>
    Invalid = 0,

    /// <summary>The client's access token does not allow the command.</summary>
    Denied = 1,

    /// <summary>The command had no effect, and can be repeated.</summary>
    NothingDone = 2,

    /// <summary>The command may or may not take effect.</summary>
    Unknown = 3,

    /// <summary>This process has no room for more subscriptions or tracked prefixes at the moment.</summary>
    NoRoom = 4,

    /// <summary>This process has too many clients, so the connection ends.</summary>
    TooManyClients = 5,
}

/// <summary>The failure of a command. The server decides by the kind; the text is only for the client.</summary>
/// <param name="Kind">The reason.</param>
/// <param name="Text">The text of the error reply, which begins with its code.</param>
internal sealed record Failure(FailureKind Kind, string Text)
{
    /// <summary>This process has no memory for the command or its reply at the moment.</summary>
    public static Failure NoMemory { get; } = NothingDone("Limits:MaxBytesInFlight is reached; try again");

    public static Failure EarlierFailed { get; } =
        NothingDone("the cluster has failed an earlier command of this connection; try again");

    public static Failure NoAdmin { get; } = Denied("NOPERM this command needs a token with the role admin");

    public static Failure MaxClients { get; } = new(FailureKind.TooManyClients, "ERR max number of clients reached");

    /// <summary>The text without the statement about the outcome, for the log.</summary>
    public string Reason { get; private init; } = Text;

    /// <summary>The first word of the text, for the audit log.</summary>
    public string Code => Text.Split(' ', 2)[0];

    /// <summary>True if the cause is the cluster, and not the command.</summary>
    public bool IsOfCluster => Kind is FailureKind.NothingDone or FailureKind.Unknown;

    /// <summary>True if a later attempt can succeed without an operator.</summary>
    public bool IsTemporary => IsOfCluster || Kind == FailureKind.NoRoom;

    /// <summary>Converts the text of an error, such as one of <see cref="Errors"/>, to an invalid command.</summary>
    [return: System.Diagnostics.CodeAnalysis.NotNullIfNotNull(nameof(error))]
    public static implicit operator Failure?(string? error) =>
        error is null ? null : new Failure(FailureKind.Invalid, error);

    public static Failure Denied(string text) => new(FailureKind.Denied, text);

    /// <summary>
    /// Converts the error of a check of keys or channels, which is a denial if it has the code NOPERM.
    /// </summary>
    public static Failure OfCheck(string error) =>
        error.StartsWith("NOPERM", StringComparison.Ordinal) ? Denied(error) : error;

    /// <summary>Returns a failure with the code LOADING. Redis uses it while it starts, so clients retry.</summary>
    public static Failure NothingDone(string? reason) =>
        new(FailureKind.NothingDone, $"LOADING nothing was done: {reason}") { Reason = $"{reason}" };

    /// <summary>Returns the failure of a write whose outcome is unknown.</summary>
    public static Failure Unknown(string reason) =>
        new(FailureKind.Unknown, $"UNKNOWN the write may have taken effect: {reason}") { Reason = reason };
}
