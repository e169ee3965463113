using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>The parts of <c>redis://[[USER]:PASSWORD@]HOST[:PORT]</c>, or of <c>rediss://</c> for TLS.</summary>
internal sealed record RedisAddress(string Host, int Port, bool UsesTls, string? User, string? Password)
{
    private const int DefaultPort = 6379;
    private const string SchemeEnd = "://";

    /// <summary>True if the command has found this address itself, so that the user cannot have mistyped it.</summary>
    public bool IsKnown { get; init; }

    /// <summary>Parses a URL. An error never quotes it, because it can have a password.</summary>
    /// <param name="url">The URL.</param>
    /// <param name="role">The server's name in errors: "source" or "target".</param>
    /// <exception cref="UsageException">The URL is invalid.</exception>
    public static RedisAddress Parse(string url, string role)
    {
        // Uri would reject a password with a slash, as access tokens in Base64 have.
        (string scheme, string credentials, string server) = Split(url);
        if (
            scheme is not ("redis://" or "rediss://")
            || !Uri.TryCreate(scheme + server, UriKind.Absolute, out Uri? uri)
        )
        {
            throw Invalid(role);
        }

        if (uri.Host == "" || uri.Query != "" || uri.Fragment != "")
        {
            throw Invalid(role);
        }

        if (uri.AbsolutePath != "/")
        {
            throw new UsageException($"all databases are copied, so remove the /NUMBER from the address of the {role}");
        }

        // As in redis-cli, a single word before the @ is the password.
        int colon = credentials.IndexOf(':');
        return new RedisAddress(
            uri.IdnHost,
            uri.Port < 0 ? DefaultPort : uri.Port,
            UsesTls: scheme == "rediss://",
            User: Unescape(credentials[..Math.Max(colon, 0)]),
            Password: Unescape(credentials[(colon + 1)..])
        );
    }

    /// <summary>Returns a text without the user and the password of a URL in it.</summary>
    public static string HideCredentials(string text)
    {
        (string before, string credentials, string after) = Split(text);
        return before == "" || credentials == "" ? text : $"{before}***@{after}";
    }

    /// <summary>Returns the host and the port, without the password.</summary>
    public override string ToString() => Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";

    private static (string Before, string Credentials, string After) Split(string text)
    {
        int schemeEnd = text.IndexOf(SchemeEnd, StringComparison.Ordinal);
        int start = schemeEnd < 0 ? 0 : schemeEnd + SchemeEnd.Length;
        int at = text.LastIndexOf('@');
        return at < start ? (text[..start], "", text[start..]) : (text[..start], text[start..at], text[(at + 1)..]);
    }

    private static string? Unescape(string text) => text == "" ? null : Uri.UnescapeDataString(text);

    private static UsageException Invalid(string role) =>
        new($"the address of the {role} is invalid; use redis://[[USER]:PASSWORD@]HOST[:PORT], or rediss:// for TLS");
}
