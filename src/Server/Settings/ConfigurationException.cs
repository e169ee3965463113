using System.Diagnostics.CodeAnalysis;

namespace Diststore.Server.Settings;

/// <summary>Arguments or settings are invalid, or cannot be used. The message is one line for the operator.</summary>
public sealed class ConfigurationException(string message) : Exception(message)
{
    /// <summary>Throws this exception if a condition holds.</summary>
    public static void ThrowIf([DoesNotReturnIf(true)] bool isInvalid, string message)
    {
        if (isInvalid)
        {
            throw new ConfigurationException(message);
        }
    }
}
