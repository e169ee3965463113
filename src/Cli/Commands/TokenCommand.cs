using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Cli.Setup;

namespace Diststore.Cli.Commands;

/// <summary>Changes this machine's file of access tokens, and prints the command that spreads the change.</summary>
internal sealed class TokenCommand : CliCommand
{
    private const int MaxNameLength = 64;

    private readonly Argument<string> _action = new("action") { Description = "What to do." };

    private readonly Argument<string?> _name = new("name")
    {
        Description = "For create and revoke: the token's owner, such as a program. revoke also takes an id from list.",
        HelpName = "NAME",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<string?> _role = new("--role") { Description = "With create: what the token allows." };

    private readonly Option<string?> _prefix = new("--prefix")
    {
        Description = "With create, for read and write: allow only the keys that begin with this prefix.",
        HelpName = "PREFIX",
    };

    public TokenCommand(SharedOptions shared)
        : base(
            "token",
            "Create, list or revoke access tokens, the passwords of clients. create prints the token, only this once.",
            shared,
            "diststore token create shop --role write",
            "diststore token create reports --role read --prefix orders/",
            "diststore token list",
            "diststore token revoke shop"
        )
    {
        _action.AcceptOnlyFromAmong("create", "list", "revoke");
        _role.AcceptOnlyFromAmong("read", "write", "admin");
        AddParameters(_action, _name, _role, _prefix);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        SettingsFolder folder = Shared.FolderOf(parsed);
        ServerSettings settings = folder.ReadSettingsOfNode();
        using IDisposable locked = folder.Lock();
        await new Daemon(Terminal).ValidateAsync(settings.Path, cancellationToken);
        var list = new TokenList(SettingsFolder.ReadText(folder.TokensPath));
        string? prefix = parsed.GetValue(_prefix);
        switch (parsed.GetValue(_action), parsed.GetValue(_name), parsed.GetValue(_role))
        {
            case ("list", null, null) when prefix is null:
                return await ListAsync(parsed, list);
            case ("create", { } name, { } role):
                string token = await CreateAsync(folder, list, name, role, prefix);
                await PrintAsync(parsed, new NewTokenOutput(name, role, token), token);
                await Terminal.Text.FlushAsync(cancellationToken);
                await ReportSpreadingAsync("Keep this token now, because only its hash is stored.", folder, settings);
                return ExitCode.Success;
            case ("revoke", { } name, null) when prefix is null:
                ListedToken revoked = FindRevocable(folder, list, name);
                await folder.ReplaceAsync(folder.TokensPath, list.Remove(revoked).Text);
                await ReportSpreadingAsync(
                    $"The token {revoked} is revoked on this machine only. "
                        + "Replace stored join files, because they still have it.",
                    folder,
                    settings
                );
                return ExitCode.Success;
            default:
                throw new UsageException("token takes 'create NAME --role read|write|admin', 'list' or 'revoke NAME'");
        }
    }

    // Stores the hash of a new token, and returns the token.
    private static async Task<string> CreateAsync(
        SettingsFolder folder,
        TokenList list,
        string name,
        string role,
        string? prefix
    )
    {
        if (name.Length is 0 or > MaxNameLength || name.ContainsAnyExceptInRange('!', '~') || name[0] == '#')
        {
            throw new UsageException($"a name has 1 to {MaxNameLength} visible ASCII characters, and no # in front");
        }

        if (prefix is not null && (prefix.Length == 0 || role == "admin"))
        {
            throw new UsageException("--prefix must not be empty, and is only for the roles read and write");
        }

        string token = JoinFile.NewSecret();
        await folder.ReplaceAsync(folder.TokensPath, list.Add(name, role, token, prefix).Text);
        return token;
    }

    private static ListedToken FindRevocable(SettingsFolder folder, TokenList list, string nameOrId)
    {
        ListedToken[] found = [.. list.Tokens.Where(token => token.Name == nameOrId || token.Id == nameOrId)];
        if (found.Length == 0)
        {
            // The error leaves out the name, because an operator may have given the token itself.
            throw new CommandFailedException(
                ExitCode.Negative,
                "no token has this name or id. See: diststore token list"
            );
        }

        if (found.Length > 1)
        {
            throw new UsageException($"name one of these tokens by its id: {string.Join(", ", found.AsEnumerable())}");
        }

        if (found[0].Hash == TokenList.HashOf(SharedOptions.ReadSecret(folder.AdminTokenPath)!))
        {
            throw new UsageException(
                $"this is the token in {folder.AdminTokenPath}, which commands and upgrades need. "
                    + "First create another admin token, and put it into that file"
            );
        }

        return found[0];
    }

    private async Task<int> ListAsync(ParseResult parsed, TokenList list)
    {
        ListedToken[] tokens = list.Tokens;
        int width = tokens.Select(static token => token.Name.Length).Append("NAME".Length).Max();
        if (OutputOf(parsed) == OutputKind.Table)
        {
            await Terminal.Text.WriteLineAsync($"{"NAME".PadRight(width)}  ROLE   ID        PREFIX");
        }

        foreach (ListedToken token in tokens)
        {
            await PrintAsync(
                parsed,
                new TokenOutput(token.Name, token.Role, token.Id, token.Prefix),
                $"{token.Name}\t{token.Role}\t{token.Id}\t{token.Prefix}",
                $"{token.Name.PadRight(width)}  {token.Role, -5}  {token.Id}  {token.Prefix}".TrimEnd()
            );
        }

        return ExitCode.Success;
    }

    private async Task ReportSpreadingAsync(string firstSentence, SettingsFolder folder, ServerSettings settings)
    {
        await Terminal.Error.WriteLineAsync(firstSentence);
        if (settings.Address == ServerSettings.Loopback)
        {
            return;
        }

        string Spread(string role, string host) =>
            $"diststore join-file{role}{folder.Option} | ssh {host} diststore join --update{folder.Option} -";

        await Terminal.Error.WriteLineAsync(
            "Machines that join later get this change by themselves. For those that have joined already, run:"
        );
        foreach (string host in settings.OtherHosts)
        {
            await Terminal.Error.WriteLineAsync($"  {Spread("", host)}");
        }

        await Terminal.Error.WriteLineAsync(
            $"""
            For each further node, gateway and cache-only node, put its host into one of these:
              {Spread("", "NODE")}
              {Spread(" --gateway", "GATEWAY")}
              {Spread(" --cache-only", "CACHE-ONLY")}
            """
        );
    }
}
