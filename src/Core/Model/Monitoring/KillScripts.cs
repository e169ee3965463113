namespace Diststore.Core.Model.Monitoring;

/// <summary>
/// Stops the scripts that <see cref="FindScripts"/> has found. It can hit no other script, so it is safe to repeat, and
/// to deliver late. The reply is one byte with the <see cref="KillOutcome"/>.
/// </summary>
/// <param name="Id">The reply to <see cref="FindScripts"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.killscripts")]
public sealed record KillScripts([property: Id(0)] Guid Id) : PrimaryQuery;
