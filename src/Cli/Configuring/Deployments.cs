using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Core.Model.History;
using Diststore.Server.Formats;

namespace Diststore.Cli.Configuring;

/// <summary>Shows deployments, and selects those that a rollback undoes.</summary>
internal static class Deployments
{
    private const int ShownCommitLength = 10;

    /// <summary>Reads as many deployments as the server lists.</summary>
    public static Task<DeploymentsResponse> ReadAsync(
        DiststoreClient client,
        string prefix,
        CancellationToken cancellationToken
    ) => client.Histories.ReadDeploymentsAsync(prefix, ReadHistory.MaxLimit, cancellationToken);

    /// <summary>Returns the deployments of a prefix after one of them, the newest first.</summary>
    /// <param name="all">The deployments that can have changed its keys, the newest first.</param>
    /// <param name="prefix">The prefix.</param>
    /// <param name="id">The deployment that stays; null for the last but one.</param>
    /// <exception cref="CommandFailedException">There is no such deployment, or it has left no whole state.</exception>
    public static DeploymentBody[] After(DeploymentBody[] all, string prefix, string? id)
    {
        DeploymentBody[] own = Array.FindAll(all, one => one.Prefix.StartsWith(prefix, StringComparison.Ordinal));
        if (all is [var last, ..] && !own.Contains(last))
        {
            throw PastStates.Refusal(
                $"the last deployment was one of {EscapedText.Of(last.Prefix)}; roll that prefix back, or give --to a time"
            );
        }

        if (id is null && own is [var newest, .. var earlier])
        {
            // The state before a repeat is the mix that its broken attempts have left.
            return [newest, .. earlier.TakeWhile(one => !one.Complete && one.Prefix == newest.Prefix)];
        }

        int index = Array.FindIndex(own, one => one.Id == id);
        if (index < 0)
        {
            throw PastStates.Refusal(
                $"this prefix has no {(id is null ? "deployment" : $"deployment {id}")}; "
                    + "see 'diststore history --prefix PREFIX --deployments', or give --to a time"
            );
        }

        return own[index].Complete
            ? own[..index]
            : throw PastStates.Refusal($"the deployment {id} was never completed");
    }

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
