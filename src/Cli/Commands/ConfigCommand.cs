using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Server.Settings.Cluster;

namespace Diststore.Cli.Commands;

/// <summary>Shows and changes the cluster-wide settings, and applies or exports the whole configuration.</summary>
internal sealed class ConfigCommand : ConfigurationCommand
{
    private readonly Argument<string[]> _request = new("request")
    {
        Description =
            "show (default), set NAME VALUE, export, or apply FILE. The value 'default' undoes a set. Sizes without "
            + "a unit are bytes. export prints the settings and the hashes of the tokens. apply takes such a file, or "
            + "- for standard input. If the file has tokens, apply --yes revokes those that an earlier file has added "
            + "and this one lacks. Tokens from 'token create' stay valid even if the file lacks them.",
        HelpName = "REQUEST",
        Arity = ArgumentArity.ZeroOrMore,
    };
    private readonly Option<bool> _yes = new("--yes", "-y")
    {
        Description = "Confirm a change that evicts keys, stops writes, or revokes tokens that a file lacks.",
    };

    public ConfigCommand(SharedOptions shared)
        : base(
            "config",
            "Show or change the settings of the whole cluster, such as the quota. A change needs no restart.",
            shared,
            "diststore config",
            "diststore config set Masters:MinInSync 2",
            "diststore config set Data:MaxBytes 20GiB",
            "diststore config export",
            "diststore config apply cluster.conf"
        )
    {
        AddParameters(_request, _yes);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        ConfigurationRequest request;
        switch (parsed.GetValue(_request))
        {
            case null or [] or ["show"]:
                return await ShowAsync(parsed, (await ReadAsync(parsed, cancellationToken)).Settings);
            case ["export"]:
                await Terminal.Text.WriteAsync((await ReadAsync(parsed, cancellationToken)).File);
                return ExitCode.Success;
            case ["set", var name, var value]:
                request = new ConfigurationRequest(Set: new NewValueBody(name, value));
                break;
            case ["apply", var file]:
                string text = await FileNames.ReadTextAsync(
                    Terminal,
                    file,
                    "the file",
                    ConfigurationText.MaxBytes,
                    cancellationToken
                );
                request = new ConfigurationRequest(Apply: text, Keep: Shared.FolderOf(parsed).AdminTokenId);
                break;
            default:
                throw new UsageException("config takes 'show', 'set NAME VALUE', 'export' or 'apply FILE'");
        }

        if (parsed.GetValue(_yes))
        {
            request = request with { AllowEvictionOrWriteStop = true, AllowRevocation = true };
        }

        ConfigurationChangeResponse result = await ChangeAsync(parsed, request, cancellationToken);
        await PrintAsync(parsed, result, string.Join('\n', result.Changes.DefaultIfEmpty("nothing has changed")));
        return ReportUnconfirmed(result);
    }

    private async Task<int> ShowAsync(ParseResult parsed, SettingBody[] settings)
    {
        foreach (SettingBody setting in settings)
        {
            string origin = setting.IsDefault ? "default" : "set";
            await PrintAsync(
                parsed,
                setting,
                $"{setting.Name}\t{setting.Value}\t{origin}",
                $"{setting.Name, -28}  {setting.Value, -12}  {origin}"
            );
        }

        return ExitCode.Success;
    }
}
