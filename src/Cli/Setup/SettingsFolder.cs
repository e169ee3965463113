using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Storage.Files;

namespace Diststore.Cli.Setup;

/// <summary>The folder with this machine's settings and secrets: that of the package, or that of --directory.</summary>
/// <param name="path">The folder, or null for that of the package.</param>
internal sealed class SettingsFolder(string? path)
{
    public const string PackagedPath = "/etc/diststore";

    private const int MaxFileBytes = 1024 * 1024;
    private const UnixFileMode ForOwner = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode ForAll = ForOwner | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    private readonly string _path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path ?? PackagedPath));

    /// <summary>True for the folder of the Debian package, whose service runs the server.</summary>
    public bool IsPackaged => _path == PackagedPath;

    public string DataPath => IsPackaged ? "/var/lib/diststore" : Path.Combine(_path, "data");

    public string KeyPath => Path.Combine(SecretsPath, "cluster-key");

    public string TokensPath => Path.Combine(SecretsPath, "tokens");

    public string AdminTokenPath => Path.Combine(SecretsPath, "admin-token");

    /// <summary>The id of this machine's admin token; null if this user sees no such token.</summary>
    public string? AdminTokenId =>
        SharedOptions.ReadSecret(IfExists(AdminTokenPath)) is { } token
            ? JoinFile.HashOf(token)[..AccessToken.IdLength]
            : null;

    /// <summary>The CAs that the commands trust. All users can read this file.</summary>
    public string CaPath => Path.Combine(_path, "ca.pem");

    public string CaKeyPath => Path.Combine(SecretsPath, "ca-key.pem");

    /// <summary>The server's certificate and its key. They share a file, so that one rename replaces both.</summary>
    public string CertificatePath => Path.Combine(SecretsPath, "server.pem");

    /// <summary>The certificate and the key of the commands, for servers with <c>Https:ClientCaFile</c>.</summary>
    public string ClientCertificatePath => Path.Combine(SecretsPath, "client.pem");

    /// <summary>True if the operator has put a certificate at <see cref="CertificatePath"/>.</summary>
    public bool HasOperatorsCertificate =>
        ReadOrNull(CertificatePath) is { } pem && !CertificateAuthority.IsIssued(pem);

    /// <summary>The words that make a printed command use this folder.</summary>
    public string Option => IsPackaged ? "" : $" --directory {Quote(_path)}";

    /// <summary>True if the data folder has any content. The root of a file system always has lost+found.</summary>
    public bool HasData =>
        Directory.Exists(DataPath)
        && Directory.EnumerateFileSystemEntries(DataPath).Any(static entry => Path.GetFileName(entry) != "lost+found");

    public string SecretsPath => Path.Combine(_path, "secrets");

    /// <summary>Returns a path as one word of a shell.</summary>
    public static string Quote(string word) =>
        word.All(static c => char.IsAsciiLetterOrDigit(c) || "/._-".Contains(c))
            ? word
            : $"'{word.Replace("'", "'\\''")}'";

    /// <summary>Returns the text of a small file.</summary>
    public static string ReadText(string file)
    {
        if (new FileInfo(file) is { Exists: true, Length: > MaxFileBytes })
        {
            throw new UsageException($"{file} has more than {MaxFileBytes} bytes");
        }

        return File.ReadAllText(file);
    }

    /// <summary>Returns the trimmed text of a small file, or null if it does not exist.</summary>
    public static string? ReadOrNull(string file) => File.Exists(file) ? ReadText(file).Trim() : null;

    /// <summary>Returns the path of a file if this user can see it, or else null.</summary>
    public static string? IfExists(string file) => File.Exists(file) ? file : null;

    public CertificateAuthority? ReadAuthority() =>
        ReadOrNull(CaPath) is { } certificates ? new CertificateAuthority(certificates, ReadOrNull(CaKeyPath)) : null;

    public string SettingsPath(bool isGateway) => Path.Combine(_path, isGateway ? "gateway.json" : "diststore.json");

    /// <summary>Returns the settings of the node, or else those of the gateway, or else null.</summary>
    /// <exception cref="ConfigurationException">The file is invalid.</exception>
    public ServerSettings? ReadSettings()
    {
        bool isGateway = !File.Exists(SettingsPath(isGateway: false));
        string file = SettingsPath(isGateway);
        return File.Exists(file) ? new ServerSettings(file, isGateway, ReadText(file)) : null;
    }

    /// <summary>Returns the settings of a node whose secrets and admin token are in this folder.</summary>
    /// <exception cref="UsageException">This machine has no such node.</exception>
    public ServerSettings ReadSettingsOfNode()
    {
        RequireAccess();
        if (ReadSettings() is not { IsGateway: false } settings || !File.Exists(AdminTokenPath))
        {
            throw new UsageException(
                $"{_path} has no node with an admin token. Run this on a node of the cluster that is not cache-only, "
                    + "or begin a cluster with 'diststore init'"
            );
        }

        RequireSecretsHere(settings);
        return settings;
    }

    /// <summary>Throws if the server reads other files than those that the commands change.</summary>
    public void RequireSecretsHere(ServerSettings settings) =>
        settings.Require("Security:ClusterKeyFile", settings.Security.ClusterKeyFile, KeyPath);

    /// <summary>
    /// Replaces this machine's admin token, and the file with which its node could found the cluster. Otherwise the
    /// former token would return if all nodes lost their data. Deletes both if the token is null.
    /// </summary>
    public async Task ReplaceAdminTokenAsync(string? token)
    {
        // A node without Cluster:Join applies that file at each start, and would lose the other tokens in it.
        ServerSettings? settings = ReadSettings();
        if (settings is not { Join: [] })
        {
            // Otherwise the node's next start would revoke the former token, which other machines may still need.
            DurableFiles.Delete(Path.Combine(settings?.Data.Path ?? DataPath, "listed-tokens"));
            await ReplaceAsync(TokensPath, token is null ? null : $"admin admin {JoinFile.HashOf(token)}");
        }

        await ReplaceAsync(AdminTokenPath, token);
    }

    /// <summary>
    /// Keeps other commands from changing the folder until the result is disposed, or this process ends. Creates the
    /// folder if necessary, and deletes the incomplete files of a command that was killed.
    /// </summary>
    public IDisposable Lock()
    {
        RequireAccess();
        DurableFiles.CreateFolder(SecretsPath, ForOwner | UnixFileMode.UserExecute);
        IDisposable locked = LockFile.Take(Path.Combine(SecretsPath, "lock"));
        string[] files =
        [
            KeyPath,
            TokensPath,
            AdminTokenPath,
            CaPath,
            CaKeyPath,
            CertificatePath,
            SettingsPath(false),
            SettingsPath(true),
        ];
        Array.ForEach(files, AtomicFile.DeleteIncomplete);
        return locked;
    }

    /// <summary>Replaces a file of secrets or of certificates. Deletes it if the text is null.</summary>
    public async Task ReplaceAsync(string file, string? text)
    {
        if (text is null)
        {
            DurableFiles.Delete(file);
            return;
        }

        await using AtomicFile written = await WriteAsync(file, $"{text.TrimEnd('\n')}\n", ModeOf(file));
        written.Complete(overwrite: true);
    }

    /// <summary>Writes settings to an incomplete file, which the caller checks and completes.</summary>
    public static Task<AtomicFile> WriteSettingsAsync(ServerSettings settings)
    {
        // A file that was written by hand can have secrets, so it keeps its mode.
        UnixFileMode mode = ForAll;
        if (!OperatingSystem.IsWindows() && File.Exists(settings.Path))
        {
            mode = File.GetUnixFileMode(settings.Path);
        }

        return WriteAsync(settings.Path, settings.Text, mode);
    }

    private static async Task<AtomicFile> WriteAsync(string file, string text, UnixFileMode mode)
    {
        var written = new AtomicFile(file);
        if (!OperatingSystem.IsWindows())
        {
            File.SetUnixFileMode(written.Content.SafeFileHandle, mode);
        }

        await written.Content.WriteAsync(Encoding.UTF8.GetBytes(text));
        return written;
    }

    private UnixFileMode ModeOf(string file)
    {
        if (file == CaPath)
        {
            return ForAll;
        }

        // The package's folder passes the group of the service on to new files.
        bool isForService = IsPackaged && file != AdminTokenPath && file != CaKeyPath;
        return isForService ? ForOwner | UnixFileMode.GroupRead : ForOwner;
    }

    private void RequireAccess()
    {
        if (IsPackaged && !(Environment.IsPrivilegedProcess && Directory.Exists(SecretsPath)))
        {
            throw new CommandFailedException(
                ExitCode.File,
                "this command needs root and the Debian package. Without them, name a folder with --directory"
            );
        }
    }
}
