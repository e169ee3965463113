using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;
using Diststore.Core.Model.History;

namespace Diststore.Cli.Configuring;

/// <summary>The git checkout that has a folder.</summary>
internal static class Checkout
{
    /// <summary>Returns the top folder of the checkout; null outside of one.</summary>
    public static string? FindTop(string? folder) =>
        folder is null || Path.Exists(Path.Combine(folder, ".git")) ? folder : FindTop(Path.GetDirectoryName(folder));

    /// <summary>Adds the commit of a folder to a note. If git fails, reports that, and returns the note as it is.</summary>
    public static async Task<NoteBody> DescribeAsync(
        Terminal terminal,
        SourceFolder source,
        NoteBody note,
        CancellationToken cancellationToken
    )
    {
        string folder = source.RealPath;
        if (FindTop(folder) is null)
        {
            return note;
        }

        var git = new ExternalProgram(terminal, OperatingSystem.IsWindows() ? "git.exe" : "git")
        {
            Configure = static start => start.StandardOutputEncoding = Encoding.UTF8,
        };
        try
        {
            string[] log =
            [
                "-C",
                folder,
                "log",
                "-1",
                "--no-show-signature",
                "--encoding=UTF-8",
                "--format=%H%x00%an%x00%s",
            ];
            string[] commit = (await git.RunAsync(log, cancellationToken)).Split('\0', count: 3);

            // An ignored file is deployed too, but one whose name begins with a dot is not.
            string[] status =
            [
                "-C",
                folder,
                "--no-optional-locks",
                "status",
                "--porcelain",
                "--untracked-files=all",
                "--ignored",
                "--",
                ".",
                .. source.LinkedOutside.Select(static path => $":(literal){path}"),
                ":(exclude,glob)**/.*",
                ":(exclude,glob)**/.*/**",
            ];
            return note with
            {
                Commit = commit[0],
                Author = Shorten(commit.ElementAtOrDefault(1)),
                Subject = Shorten(commit.ElementAtOrDefault(2)),
                Uncommitted = await git.RunAsync(status, cancellationToken) != "",
            };
        }
        catch (CommandFailedException e)
        {
            terminal.Report($"the deployment names no commit, because git has failed: {e.Message}");
            return note;
        }
    }

    private static string? Shorten(string? text)
    {
        const int Kept = DeploymentPart.MaxLength - 1;
        return text?.Length > DeploymentPart.MaxLength
            ? $"{text[..(char.IsLowSurrogate(text[Kept]) ? Kept - 1 : Kept)]}…"
            : text;
    }
}
