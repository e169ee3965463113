namespace Diststore.Core.Model.Protocol;

/// <summary>
/// A node does not accept the access token with which an operator has called a gateway. Nothing was done.
/// </summary>
[GenerateSerializer, Alias("diststore.operatorrefusedexception")]
public sealed class OperatorRefusedException : Exception
{
    /// <summary>Creates an exception without a message, for serializers.</summary>
    public OperatorRefusedException() { }

    /// <summary>Creates an exception with a message.</summary>
    public OperatorRefusedException(string message)
        : base(message) { }
}
