using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>Prints the results of writes.</summary>
internal static class Results
{
    /// <summary>Prints a result and returns the exit code.</summary>
    public static async Task<int> PrintAsync(Terminal terminal, OutputKind output, string key, WriteResult result)
    {
        if (!result.IsApplied)
        {
            terminal.Report(
                result.Status == WriteStatus.NotFound
                    ? $"the key {EscapedText.Of(key)} does not exist"
                    : $"the condition on {EscapedText.Of(key)} does not hold; nothing was changed"
            );
            return ExitCode.Negative;
        }

        string status = result.Status.ToString().ToLowerInvariant();
        await terminal.Text.WriteLineAsync(
            output switch
            {
                OutputKind.Json => CliJson.Line(new WriteOutput(status, key, result.Version?.ToString())),
                OutputKind.Plain => result.Version?.ToString() ?? status,
                _ => result.Version is { } version ? $"{status}, version {version}" : status,
            }
        );
        return ExitCode.Success;
    }
}
