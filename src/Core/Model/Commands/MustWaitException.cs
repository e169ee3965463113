namespace Diststore.Core.Model.Commands;

/// <summary>
/// A command cannot run at the moment. It changes nothing and gets no result, and its sender tries again later.
/// </summary>
/// <param name="reason">The reason, which the client gets if its wait ends first.</param>
public sealed class MustWaitException(string reason) : Exception(reason);
