using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model;

/// <summary>The reply to a request: a value, or a <see cref="Model.Refusal"/>.</summary>
/// <param name="Value">The value, unless the request is refused.</param>
/// <param name="Refusal">The refusal, or null.</param>
/// <param name="Node">The node that answered the client; empty between nodes, and if no node answered.</param>
[GenerateSerializer, Immutable, Alias("diststore.reply`1")]
public sealed record Reply<T>(
    [property: Id(0)] T? Value,
    [property: Id(1)] Refusal? Refusal = null,
    [property: Id(2)] string Node = ""
)
{
    /// <summary>True if the request was not done.</summary>
    [MemberNotNullWhen(true, nameof(Refusal)), MemberNotNullWhen(false, nameof(Value))]
    public bool IsRefused => Refusal is not null;

    /// <summary>Wraps a value.</summary>
    public static implicit operator Reply<T>(T value) => new(value);

    /// <summary>Wraps a refusal.</summary>
    public static implicit operator Reply<T>(Refusal refusal) => new(Value: default, refusal);

    /// <summary>Returns this reply as that of a node.</summary>
    public Reply<T> From(string node) => this with { Node = node };
}

/// <summary>Says that a request was not done. An unknown outcome is never a refusal.</summary>
/// <param name="Code">The reason, for programs.</param>
/// <param name="Text">The reason, for people. No decision may depend on it.</param>
/// <param name="View">The newest view that the refusing node knows, if it can help the caller.</param>
[GenerateSerializer, Immutable, Alias("diststore.refusal")]
public sealed record Refusal(
    [property: Id(0)] RefusalCode Code,
    [property: Id(1)] string Text,
    [property: Id(2)] MasterView? View = null
)
{
    /// <summary>Returns a refusal with <see cref="RefusalCode.NotPrimary"/>.</summary>
    public static Refusal NotPrimary(MasterView? newest) =>
        new(RefusalCode.NotPrimary, "this node is not the primary", newest);

    /// <summary>Returns a refusal with <see cref="RefusalCode.Unavailable"/>.</summary>
    public static Refusal Unavailable(string text) => new(RefusalCode.Unavailable, text);

    /// <summary>Returns a refusal with <see cref="RefusalCode.Busy"/>.</summary>
    public static Refusal Busy(string text) => new(RefusalCode.Busy, text);
}

/// <summary>The reasons for a <see cref="Refusal"/>.</summary>
public enum RefusalCode
{
    /// <summary>No node that could do it has answered. Another node may reach one.</summary>
    Unavailable = 0,

    /// <summary>
    /// Only between nodes: the called node is not the primary of that view, is not ready, or cannot verify its role.
    /// </summary>
    NotPrimary = 1,

    /// <summary>Too many such requests are in progress, or a sync must end first. Try again later.</summary>
    Busy = 2,

    /// <summary>Some of the keys have expired, and the primary must delete them before it answers.</summary>
    ExpiryPending = 3,

    /// <summary>What follows the caller's position is no longer there. The caller must start over.</summary>
    Gone = 4,

    /// <summary>The request exceeds a limit, so no further attempt can succeed.</summary>
    TooLarge = 5,

    /// <summary>No live node has the given name.</summary>
    UnknownNode = 6,

    /// <summary>The state of the cluster does not allow an operator's request.</summary>
    NotAllowed = 7,

    /// <summary>The listing allowed no calls, and no local page is fresh enough.</summary>
    NotCached = 8,
}
