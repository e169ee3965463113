namespace Diststore.Server.Settings;

/// <summary>The process cannot run with its arguments and settings. The message is one line for the operator.</summary>
public sealed class ConfigurationException(string message) : Exception(message);
