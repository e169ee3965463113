using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Commands;

/// <summary>The reason why the evaluation of a command was stopped. The command has changed nothing.</summary>
/// <param name="Outcome">
/// <see cref="WriteOutcome.TooLarge"/> at a limit, <see cref="WriteOutcome.OverQuota"/> without room on a disk, or else
/// <see cref="WriteOutcome.EvaluationFailed"/>.
/// </param>
/// <param name="Reason">A text for the client.</param>
/// <param name="LargeLimit">The kind of the limit, if a large command has exceeded one.</param>
public sealed record CommandFailure(WriteOutcome Outcome, string Reason, LimitKind? LargeLimit = null);
