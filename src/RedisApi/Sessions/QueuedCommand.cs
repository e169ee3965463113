using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.RedisApi.Cluster;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Sessions;

/// <summary>A command from its check to its reply.</summary>
/// <param name="request">The command as it has arrived.</param>
/// <param name="spec">Its spec; null if it is unknown.</param>
internal sealed class QueuedCommand(RespRequest request, CommandSpec? spec)
{
    public byte[][] Arguments => request.Arguments;

    public CommandSpec? Spec => spec;

    /// <summary>The command for the engine; null unless it is a data command or EXEC.</summary>
    public ClientCommand? Data { get; set; }

    /// <summary>The stored keys that it names, and those that its script has changed.</summary>
    public string[] Keys { get; set; } = [];

    /// <summary>The approximate memory, in bytes.</summary>
    public int SizeBytes { get; set; } = request.HeldBytes;

    /// <summary>True if the client wants no reply, after CLIENT REPLY.</summary>
    public bool IsSilent { get; set; }

    /// <summary>True if a read must return the newest value.</summary>
    public bool IsStrong { get; set; }

    /// <summary>True if its last attempt has exceeded a limit, so that the next one is large.</summary>
    public bool IsOverLimit { get; set; }

    /// <summary>Its wait for the cluster, if it has been sent as a large command.</summary>
    public RequestWait? Wait { get; set; }

    /// <summary>The result, if the command was executed.</summary>
    public CommandResult? Result { get; set; }

    /// <summary>
    /// True if the reply of the result is the value of a GET without RESP framing, or null for none. That saves a copy.
    /// </summary>
    public bool HasBareValue { get; set; }

    public Failure? Failure { get; set; }

    /// <summary>The time from its arrival to its reply, without the time for which it was blocked.</summary>
    public TimeSpan Duration { get; set; }

    /// <summary>True if it has failed a check, and so has never begun.</summary>
    public bool IsRefused { get; set; }

    /// <summary>True if the failure closes the connection without a reply.</summary>
    public bool ClosesConnection { get; set; }

    /// <summary>True if another process may have been called.</summary>
    public bool IsForwarded { get; set; }

    public bool IsFinished => Result is not null || Failure is not null;

    public bool MayWrite => Data is null ? spec?.MayWrite == true : !Data.IsQuery;
}
