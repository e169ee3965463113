using System.CommandLine;
using System.Security.Cryptography;

namespace Diststore.Cli;

/// <summary>Creates a CA and certificates for trials. Never replaces a file.</summary>
internal sealed class CertificatesCommand : ExampleCommand
{
    private const string AuthorityName = "ca";
    private const int MaxNameLength = 64;
    private const int MaxDays = 3650;

    private readonly SharedOptions _shared;
    private readonly Argument<string> _folder = new("folder")
    {
        Description = "The directory for the files. If it has a CA of this command, that one issues the certificates.",
        HelpName = "FOLDER",
    };

    private readonly Option<string[]> _names = new("--https")
    {
        Description = "Certificate for a server at these hosts and addresses, or for a client. Repeat it for several.",
        HelpName = "NAME[=HOST,...]",
    };

    private readonly Option<int> _days = new("--days")
    {
        Description = $"Days until the certificates expire, up to {MaxDays}.",
        HelpName = "N",
        DefaultValueFactory = static _ => 365,
    };

    public CertificatesCommand(SharedOptions shared, Terminal terminal)
        : base(
            "certificates", "Create a CA and certificates to try HTTPS.", terminal,
            "diststore certificates trial --https a=10.0.0.11 --https web=10.0.0.20,shop.example.org",
            "diststore certificates trial --https ann")
    {
        _shared = shared;
        AddParameters(_folder, _names, _days);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellation)
    {
        string folder = parsed.GetRequiredValue(_folder);
        int days = parsed.GetValue(_days);
        Wanted[] all = [.. Parse(parsed.GetValue(_names))];
        if (all.Length == 0 || days is < 1 or > MaxDays)
        {
            throw new UsageException($"name at least one certificate with --https, and 1 to {MaxDays} --days");
        }

        bool isNew = !File.Exists(PathOf(folder, AuthorityName));
        string[] names = [.. all.Select(static one => one.Name), .. isNew ? [AuthorityName] : Array.Empty<string>()];
        if (names.SelectMany(name => new[] { PathOf(folder, name), KeyPathOf(folder, name) }).FirstOrDefault(File.Exists) is { } existing)
        {
            throw new UsageException($"{existing} exists; nothing was created");
        }

        if (names.Distinct(StringComparer.OrdinalIgnoreCase).Count() < names.Length || all.Any(static one => one.Name == AuthorityName))
        {
            throw new UsageException($"each certificate needs a name of its own, other than {AuthorityName}");
        }

        DateTimeOffset now = DateTimeOffset.UtcNow;
        DateTimeOffset start = now.AddHours(-1); // clocks can differ
        using TrialAuthority authority = isNew ? TrialAuthority.Create("Diststore trial CA", start, now.AddDays(MaxDays + 1)) : Open(folder);
        DateTimeOffset end = now.AddDays(days) < authority.NotAfter ? now.AddDays(days) : authority.NotAfter;
        Directory.CreateDirectory(folder);
        if (isNew)
        {
            Write(folder, AuthorityName, authority.Own);
        }

        foreach (Wanted one in all)
        {
            Write(folder, one.Name, authority.Issue(one.Name, one.Hosts, start, end));
        }

        await Terminal.Text.WriteLineAsync(_shared.OutputOf(parsed, Terminal) == OutputKind.Json
            ? EntryJson.Line(json => EntryJson.WriteTexts(json, "certificates", names.Select(name => PathOf(folder, name))))
            : string.Join('\n', names.Select(name => PathOf(folder, name))));
        return ExitCode.Success;
    }

    private static string PathOf(string folder, string name) => Path.Combine(folder, $"{name}.pem");

    private static string KeyPathOf(string folder, string name) => Path.Combine(folder, $"{name}-key.pem");

    private static IEnumerable<Wanted> Parse(string[]? given)
    {
        foreach (string text in given ?? [])
        {
            string name = text.Split('=')[0];
            string[] hosts = text[name.Length..].Split(['=', ','], StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
            if (name.Length is 0 or > MaxNameLength || name[0] == '.' || !name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_'))
            {
                throw new UsageException($"'{name}' is not a name of 1 to {MaxNameLength} letters, digits, dots, dashes or underscores");
            }

            yield return new Wanted(name, hosts.Length > 0 ? hosts : [name]);
        }
    }

    private static TrialAuthority Open(string folder)
    {
        string certificate = PathOf(folder, AuthorityName);
        string key = KeyPathOf(folder, AuthorityName);
        try
        {
            return TrialAuthority.Open(new IssuedCertificate(File.ReadAllText(certificate), File.ReadAllText(key)));
        }
        catch (CryptographicException)
        {
            throw new UsageException($"{certificate} and {key} are not a CA with its key; use another directory");
        }
    }

    private static void Write(string folder, string name, IssuedCertificate issued)
    {
        const UnixFileMode Owner = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        WriteNew(KeyPathOf(folder, name), issued.Key, Owner);
        WriteNew(PathOf(folder, name), issued.Certificate, Owner | UnixFileMode.GroupRead | UnixFileMode.OtherRead);
    }

    private static void WriteNew(string path, string text, UnixFileMode mode)
    {
        var options = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = mode;
        }

        using var file = new StreamWriter(path, options);
        file.WriteLine(text);
    }

    private sealed record Wanted(string Name, string[] Hosts);
}
