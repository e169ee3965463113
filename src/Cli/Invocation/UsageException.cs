namespace Diststore.Cli.Invocation;

/// <summary>The command line or an input file is invalid. Nothing was changed.</summary>
internal sealed class UsageException(string message) : Exception(message);
