using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Primitives;

namespace Diststore.Http.Security;

/// <summary>
/// Authenticates requests by bearer token. <see cref="DiststoreHttpOptions.Tokens"/> are admins, the tokens of
/// <see cref="DiststoreHttpOptions.TokensFile"/> have roles. Without any tokens every request is allowed. This is no
/// authentication handler of ASP.NET, because <see cref="RouteTable"/> knows the required role, and ASP.NET's routing does not.
/// </summary>
internal sealed partial class TokenAuthenticator : IDisposable
{
    /// <summary>The interval between checks of the file. A change takes effect when two checks have seen it.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private static readonly ApiProblem Unauthorized = new(
        StatusCodes.Status401Unauthorized, ProblemType.Unauthorized, "this needs Authorization: Bearer with a valid token");

    private readonly bool _isOpen;
    private readonly BearerTokens _tokens;
    private readonly TokensFile? _file;
    private readonly ILogger _logger;
    private readonly ITimer? _timer;

    public TokenAuthenticator(DiststoreHttpOptions options, TimeProvider time, ILogger<TokenAuthenticator> logger)
    {
        (_isOpen, _tokens, _file, _logger) = (!options.HasTokens, new BearerTokens(options.Tokens), options.TokensFile, logger);
        if (_file is null)
        {
            return;
        }

        WarnIfExposed(_file);
        _timer = time.CreateTimer(
            static authenticator => ((TokenAuthenticator)authenticator!).CheckFile(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _timer.Change(Period, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Whether every request is allowed.</summary>
    public bool IsOpen => _isOpen;

    /// <summary>Returns whether an <c>Authorization</c> header has the token of an administrator, or none is needed.</summary>
    public bool IsAdmin(string? authorization) => _isOpen || Find(authorization) is { Role: TokenRole.Admin };

    /// <summary>Returns why a request is denied, or null. It needs at least <paramref name="role"/>.</summary>
    public ApiProblem? FindProblem(HttpRequest request, TokenRole? role, out TokenPrincipal? principal)
    {
        principal = null;
        if (_isOpen || role is not { } needed)
        {
            return null;
        }

        principal = Find(request.Headers.Authorization);
        return principal is null ? Unauthorized
            : principal.Role >= needed ? null
            : new ApiProblem(
                StatusCodes.Status403Forbidden,
                ProblemType.Forbidden,
                $"this needs a token with the role {Word(needed)}, but the request's token has the role {Word(principal.Role)}");
    }

    public void Dispose() => _timer?.Dispose();

    private TokenPrincipal? Find(StringValues authorization) =>
        BearerTokens.DigestOf(authorization) is { } digest ? _tokens.Find(digest) ?? _file?.Tokens.Find(digest) : null;

    private static string Word(TokenRole role) => role switch
    {
        TokenRole.Read => "read",
        TokenRole.Write => "write",
        _ => "admin",
    };

    private void WarnIfExposed(TokensFile file)
    {
        if (file.IsExposed)
        {
            LogExposed(SmallFile.Warning("Security:TokensFile", file.Path));
        }
    }

    private void CheckFile()
    {
        if (_file!.Reload() is { } change)
        {
            if (change.Problem is null)
            {
                LogReloaded(_file.Path, _file.Tokens.Count);
                WarnIfExposed(_file);
            }
            else
            {
                LogInvalid(_file.Path, change.Problem);
            }
        }

        // Start the timer again only now. Otherwise a hanging disk would block more and more threads.
        _timer!.Change(Period, Timeout.InfiniteTimeSpan);
    }

    [LoggerMessage(1010, LogLevel.Information, "Security:TokensFile has changed: {Path} has {Count} tokens.")]
    private partial void LogReloaded(string path, int count);

    [LoggerMessage(1011, LogLevel.Error, "Security:TokensFile names {Path}, {Problem}. The previous tokens stay valid.")]
    private partial void LogInvalid(string path, string problem);

    [LoggerMessage(1012, LogLevel.Warning, "{Warning}")]
    private partial void LogExposed(string warning);
}
