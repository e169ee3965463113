using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Core.Model.History;
using Diststore.Server.Formats;

namespace Diststore.Cli.Configuring;

/// <summary>Reads and shows deployments.</summary>
internal static class Deployments
{
    private const int ShownCommitLength = 10;

    /// <summary>Reads as many deployments as the server lists.</summary>
    public static Task<DeploymentsResponse> ReadAsync(
        DiststoreClient client,
        string prefix,
        CancellationToken cancellationToken
    ) => client.Histories.ReadDeploymentsAsync(prefix, ReadHistory.MaxLimit, cancellationToken);

    /// <summary>Prints a line for each deployment.</summary>
    public static async Task PrintAsync(DeploymentBody[] deployments, Terminal terminal, OutputKind output)
    {
        List<string[]> rows = [.. deployments.Select(one => CellsOf(one, isShort: output == OutputKind.Table))];
        IEnumerable<string> lines = output switch
        {
            OutputKind.Json => deployments.Select(CliJson.Line),
            OutputKind.Plain => rows.Select(static row => string.Join('\t', row)),
            _ => Columns.Align([
                ["ID", "TIME", "TOKEN", "CHANGES", "PREFIX", "COMMIT", "AUTHOR", "SUBJECT", "MESSAGE"],
                .. rows,
            ]),
        };
        foreach (string line in lines)
        {
            await terminal.Text.WriteLineAsync(line);
        }
    }

    private static string[] CellsOf(DeploymentBody deployment, bool isShort)
    {
        NoteBody note = deployment.Note;
        string? commit =
            isShort && note.Commit?.Length > ShownCommitLength ? note.Commit[..ShownCommitLength] : note.Commit;
        string?[] cells =
        [
            deployment.Id,
            Rfc3339.Format(deployment.Time),
            deployment.Token,
            deployment.Complete ? $"{deployment.Changes}" : $"{deployment.Changes} (incomplete)",
            deployment.Prefix,
            note.Uncommitted == true ? $"{commit} (uncommitted changes)" : commit,
            note.Author,
            note.Subject,
            note.Message,
        ];
        return Array.ConvertAll(cells, static cell => cell is null or "" ? "-" : EscapedText.Of(cell));
    }
}
