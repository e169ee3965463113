namespace Diststore.Core.Model.Protocol;

/// <summary>Marks a call that a gateway may make only with the access token of an operator.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class OperatorCallAttribute : Attribute;
