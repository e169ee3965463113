using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Setup;

/// <summary>
/// Asks this machine's node about the admin token of a join file. The file does not expire, so its token may have been
/// revoked. Checks nothing while the node is not ready.
/// </summary>
internal sealed class AdminTokenCheck(Terminal terminal, SettingsFolder folder, ServerSettings settings)
{
    private const string Remedy =
        "Get a new join file from a node whose commands work, and give it to 'diststore join --update'";

    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Throws if a revoked token would replace one that works. Otherwise warns if it is refused.</summary>
    public async Task BeforeUpdateAsync(string? token, CancellationToken cancellationToken)
    {
        if (token is null)
        {
            return;
        }

        // Only the list proves a revocation. A node also refuses a token that was created a moment ago.
        Reply reply = await AskAsync(SettingsFolder.ReadOrNull(folder.AdminTokenPath), cancellationToken);
        if (reply.Revoked.Any(id => JoinFile.HashOf(token).StartsWith(id, StringComparison.Ordinal)))
        {
            throw new CommandFailedException(
                ExitCode.Refused,
                $"the admin token of this join file was revoked. Nothing was changed. {Remedy}"
            );
        }

        if (reply.IsRefused)
        {
            await WarnIfRefusedAsync(token, cancellationToken);
        }
    }

    /// <summary>Warns if the node refuses a token. That is no failure, because the node itself needs none.</summary>
    public async Task WarnIfRefusedAsync(string? token, CancellationToken cancellationToken)
    {
        if (token is not null && (await AskAsync(token, cancellationToken)).IsRefused)
        {
            terminal.Report(
                "the cluster refuses this admin token. Unless it is only seconds old, it was revoked, "
                    + $"so commands and upgrades on this machine will fail. {Remedy}"
            );
        }
    }

    private async Task<Reply> AskAsync(string? token, CancellationToken cancellationToken)
    {
        if (!(await ServerHealth.AskAsync(folder, settings.LocalUrl, cancellationToken)).IsReady)
        {
            return new Reply(IsRefused: false, Revoked: []);
        }

        var options = new DiststoreClientOptions
        {
            Token = token,
            Timeout = CallTimeout,
            CaFile = SettingsFolder.IfExists(folder.CaPath),
            CertificateFile = SettingsFolder.IfExists(folder.ClientCertificatePath),
        };
        options.AddAddresses([settings.LocalUrl]);
        try
        {
            using var client = new DiststoreClient(options);
            return new Reply(IsRefused: false, (await client.Cluster.GetConfigurationAsync(cancellationToken)).Revoked);
        }
        catch (Exception exception)
            when (exception is ArgumentException or DiststoreException { Problem: DiststoreProblem.Unauthorized })
        {
            // The client itself refuses the content of a damaged file.
            return new Reply(IsRefused: true, Revoked: []);
        }
        catch (DiststoreException exception)
        {
            terminal.Report($"cannot check the admin token: {Failures.MessageOf(exception)}");
            return new Reply(IsRefused: false, Revoked: []);
        }
    }

    private sealed record Reply(bool IsRefused, string[] Revoked);
}
