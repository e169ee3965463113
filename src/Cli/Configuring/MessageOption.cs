using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Core.Model.History;

namespace Diststore.Cli.Configuring;

/// <summary>The option <c>--message</c> of a deployment.</summary>
internal sealed class MessageOption : Option<string?>
{
    public MessageOption()
        : base("--message", "-m")
    {
        Description = $"A text for the list of deployments, of up to {DeploymentPart.MaxLength} characters.";
        HelpName = "TEXT";
    }

    /// <exception cref="UsageException">The text is too long.</exception>
    public NoteBody NoteOf(ParseResult parsed) =>
        parsed.GetValue(this) is not { Length: > DeploymentPart.MaxLength }
            ? new NoteBody(parsed.GetValue(this))
            : throw new UsageException($"--message can have {DeploymentPart.MaxLength} characters");
}
