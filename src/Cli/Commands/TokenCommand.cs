using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Cli.Setup;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Shows and changes the cluster's access tokens.</summary>
internal sealed class TokenCommand : ConfigurationCommand
{
    private readonly Argument<string> _action = new("action")
    {
        Description =
            "What to do. recover is for root on a node: it needs no token, and creates an admin token, "
            + "which replaces the one on this machine. An open cluster then requires tokens.",
    };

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
    private readonly Option<string[]> _read = RuleOption("--read", "read");
    private readonly Option<string[]> _write = RuleOption("--write", "read and write");
    private readonly Option<bool> _literal = new("--literal")
    {
        Description = "With create: allow a prefix with * or a comma, for keys that have these characters.",
    };
    private readonly Option<string?> _config = Daemon.CreateConfigOption();

    public TokenCommand(SharedOptions shared)
        : base(
            "token",
            "Create, list or revoke access tokens, the passwords of clients. create prints the token, only this once.",
            shared,
            "diststore token create shop --role write",
            "diststore token create reports --role read --prefix orders/",
            "diststore token create shop --read config/shop/ --read flags/ --write shop/",
            "diststore token list",
            "diststore token revoke shop",
            "diststore token recover"
        )
    {
        _action.AcceptOnlyFromAmong("create", "list", "revoke", "recover");
        _role.AcceptOnlyFromAmong("metrics", "read", "write", "admin");
        AddParameters(_action, _name, _role, _prefix, _read, _write, _literal, _config);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string? prefix = parsed.GetValue(_prefix);
        string? config = parsed.GetValue(_config);
        string? role = parsed.GetValue(_role);
        RuleBody[] rules = [.. RulesOf(_write, "write"), .. RulesOf(_read, "read")];
        IEnumerable<string> prefixes = rules.Select(static rule => rule.Prefix).Append(prefix).OfType<string>();
        if (!parsed.GetValue(_literal) && prefixes.FirstOrDefault(IsPatternOrList) is { } mistyped)
        {
            throw new UsageException(
                $"'{EscapedText.Of(mistyped)}' would be one prefix, not a pattern or a list. Leave out the *, and give "
                    + "each prefix its own --read or --write. If the keys have these characters, add --literal"
            );
        }

        return (parsed.GetValue(_action), parsed.GetValue(_name), role, prefix, rules, config) switch
        {
            ("create", { } name, not null, _, [], null) => await CreateAsync(name, role, prefix, moreRules: null),
            ("create", { } name, null, null, [var first, .. var more], null) => await CreateAsync(
                name,
                first.Role,
                first.Prefix,
                more
            ),
            ("create", not null, not null, _, [_, ..], _) => throw new UsageException(
                "--role cannot be combined with --read or --write; give each prefix with one of these two"
            ),
            ("create", not null, null, not null, _, _) => throw new UsageException(
                "--prefix needs --role; or give each prefix with --read or --write"
            ),
            ("list", null, null, null, [], null) => await ListAsync(parsed, cancellationToken),
            ("revoke", { } name, null, null, [], null) => await RevokeAsync(parsed, name, cancellationToken),
            ("recover", null, null, null, [], _) => await RecoverAsync(parsed, config, cancellationToken),
            _ => throw new UsageException(
                "token takes 'create NAME --role ROLE', 'create NAME --read PREFIX --write PREFIX', 'list', "
                    + "'revoke NAME' or 'recover [--config FILE]'"
            ),
        };

        IEnumerable<RuleBody> RulesOf(Option<string[]> option, string right) =>
            parsed.GetValue(option)?.Select(text => new RuleBody(right, text)) ?? [];

        Task<int> CreateAsync(string name, string firstRole, string? firstPrefix, RuleBody[]? moreRules) =>
            this.CreateAsync(
                parsed,
                new NewTokenBody(name, firstRole, Sha256: "", firstPrefix, moreRules),
                cancellationToken
            );
    }

    private static bool IsPatternOrList(string prefix) => prefix.AsSpan().ContainsAny('*', ',');

    private static Option<string[]> RuleOption(string name, string verbs) =>
        new(name)
        {
            Description =
                $"With create, instead of --role: allow to {verbs} the keys with this prefix. Up to 16 in all.",
            HelpName = "PREFIX",
        };

    private async Task<int> CreateAsync(ParseResult parsed, NewTokenBody token, CancellationToken cancellationToken)
    {
        string name = token.Name;
        ConfigurationResponse before = await ReadAsync(parsed, cancellationToken);
        string secret = JoinFile.NewSecret();
        token = token with { Sha256 = JoinFile.HashOf(secret) };
        var result = await ChangeAsync(parsed, new ConfigurationRequest(Create: token), cancellationToken);

        string note = "Keep this token now, because only its hash is stored.";
        string[] namesakes = [.. before.Tokens.Where(other => other.Name == name).Select(static other => other.Id)];
        if (namesakes.Length > 0)
        {
            note += $" The name {name} exists already, and these ids stay valid: {string.Join(", ", namesakes)}.";
        }

        await PrintTokenAsync(parsed, new NewTokenOutput(name, token.Role, secret), note);
        return ReportUnconfirmed(result);
    }

    private async Task<int> RevokeAsync(ParseResult parsed, string nameOrId, CancellationToken cancellationToken)
    {
        string id = FindId(await ReadAsync(parsed, cancellationToken), nameOrId);
        SettingsFolder folder = Shared.FolderOf(parsed);
        if (id == folder.AdminTokenId)
        {
            throw new UsageException(
                $"this is the token in {folder.AdminTokenPath}, which commands and upgrades need. "
                    + "First replace it with 'diststore token recover'"
            );
        }

        var result = await ChangeAsync(parsed, new ConfigurationRequest(Revoke: id), cancellationToken);
        await PrintAsync(
            parsed,
            result,
            string.Join('\n', result.Changes.DefaultIfEmpty($"the token {id} is revoked"))
        );
        return ReportUnconfirmed(result, askAgain: $"run: diststore token revoke {id}");
    }

    // The id of a revoked token is allowed, so that an operator can wait for the confirmations again.
    private static string FindId(ConfigurationResponse configuration, string nameOrId)
    {
        if (configuration.Revoked.Contains(nameOrId) || configuration.Tokens.Any(token => token.Id == nameOrId))
        {
            return nameOrId;
        }

        TokenBody[] found = Array.FindAll(configuration.Tokens, token => token.Name == nameOrId);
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
            IEnumerable<string> choices = found.Select(static token => $"{token.Id} ({token.Role})");
            throw new UsageException($"name one of these tokens by its id, oldest first: {string.Join(", ", choices)}");
        }

        return found[0].Id;
    }

    // Runs diststored, because only that program has the cluster key.
    private async Task<int> RecoverAsync(ParseResult parsed, string? config, CancellationToken cancellationToken)
    {
        SettingsFolder folder = Shared.FolderOf(parsed);
        bool keepsAdminToken = config is null && folder.ReadSettings()?.Role == MachineRole.Node;
        using IDisposable? locked = keepsAdminToken ? folder.Lock() : null;
        string secret = JoinFile.NewSecret();
        string[] arguments = ["--add-admin", JoinFile.HashOf(secret), .. Daemon.SettingsArguments(config, folder)];
        string note = await new Daemon(Terminal).RunAsync(arguments, cancellationToken);
        if (keepsAdminToken)
        {
            await folder.ReplaceAdminTokenAsync(secret);
            note =
                $"This token is also in {folder.AdminTokenPath}. {note}\n"
                + "Former admin tokens stay valid. Before you revoke them, give this one to the other nodes:\n"
                + "  diststore join-file | ssh NODE diststore join --update -";
        }

        await PrintTokenAsync(parsed, new NewTokenOutput("admin", "admin", secret), note);
        return ExitCode.Success;
    }

    private async Task<int> ListAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        TokenBody[] tokens = (await ReadAsync(parsed, cancellationToken)).Tokens;
        int width = tokens.Select(static token => token.Name.Length).Append("NAME".Length).Max();
        if (OutputOf(parsed) == OutputKind.Table)
        {
            await Terminal.Text.WriteLineAsync($"{"NAME".PadRight(width)}  ROLE     ID        PREFIX");
        }

        foreach (TokenBody token in tokens)
        {
            IEnumerable<string> more = token.Rules?.Skip(1).Select(static rule => $", {rule.Role} {rule.Prefix}") ?? [];
            string prefix = EscapedText.Of(token.Prefix + string.Concat(more));
            await PrintAsync(
                parsed,
                token,
                $"{token.Name}\t{token.Role}\t{token.Id}\t{prefix}",
                $"{token.Name.PadRight(width)}  {token.Role, -7}  {token.Id}  {prefix}".TrimEnd()
            );
        }

        return ExitCode.Success;
    }

    private async Task PrintTokenAsync(ParseResult parsed, NewTokenOutput token, string note)
    {
        await PrintAsync(parsed, token, token.Token);
        await Terminal.Text.FlushAsync();
        await Terminal.Error.WriteLineAsync(note);
    }
}
