using Diststore.Core.Model.Configuration;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>/v1/cluster/configuration</c>: shows and changes the cluster's access tokens and settings.</summary>
internal sealed class ConfigurationRoutes(ConfigurationCopy configuration)
{
    private const int MaxBodyBytes = 2 * ConfigurationText.MaxBytes; // JSON escapes some characters of a file

    public Task ShowAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        ClusterConfiguration current = configuration.Current;
        if (current.Version == default || configuration.Refusal is not null)
        {
            string reason = configuration.Refusal ?? "this process has not yet found the cluster";
            return ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, reason);
        }

        var response = new ConfigurationResponse(
            ClusterSettings.Of(current).Values.Select(ToBody),
            current.Tokens.Select(static token => new TokenBody(
                token.Name,
                token.Role,
                token.Id,
                token.Rules.FirstOrDefault()?.Prefix,
                token.Rules
            )),
            current.Revoked,
            ConfigurationText.Format(current)
        );
        return RespondAsync(context, JsonText.Serialize(response));

        SettingBody ToBody(KeyValuePair<string, string> setting) =>
            new(setting.Key, setting.Value, IsDefault: !current.Settings.ContainsKey(setting.Key));
    }

    public async Task ChangeAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        (byte[]? json, ApiProblem? error) = await JsonBody.ReadAsync(
            context.Request,
            context.GetAccount(),
            MaxBodyBytes
        );
        if (json is null || !JsonBody.TryParse(json, out ChangeBody? body, out error))
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        ConfigurationChange change;
        try
        {
            change = ToChange(body, TokenPrincipal.Of(context));
        }
        catch (ConfigurationException exception)
        {
            await Problems.WriteBadRequestAsync(context, exception.Message);
            return;
        }

        var changer = context.RequestServices.GetRequiredService<IConfigurationChanger>();
        await RespondAsync(context, change, await changer.ChangeAsync(change));
    }

    private ConfigurationChange ToChange(ChangeBody body, TokenPrincipal? caller)
    {
        string?[] kept = [caller?.Token.Id, body.Keep];
        ConfigurationChange change = (body.Set, body.Create, body.Revoke, body.Apply) switch
        {
            ({ } set, null, null, null) => new() { Settings = new([ClusterSettings.Normalize(set.Name, set.Value)]) },
            (null, { } token, null, null) => new() { Tokens = [ToToken(token)] },
            (null, null, { } id, null) => new() { Revoked = [RequireKnown(id)] },
            (null, null, null, { } file) => ConfigurationText.Parse(file) with { Kept = [.. kept.OfType<string>()] },
            _ => throw new ConfigurationException("The body takes exactly one of set, create, revoke and apply."),
        };
        return change with
        {
            AllowsEvictionOrWriteStop = body.AllowEvictionOrWriteStop,
            AllowsRevocation = body.AllowRevocation,
            RequestedBy = caller?.Name,
        };
    }

    // Otherwise a mistyped id would look like a revocation.
    private string RequireKnown(string id)
    {
        ClusterConfiguration current = configuration.Current;
        bool isKnown = current.Revoked.Contains(id) || current.Tokens.Any(token => token.Id == id);
        return isKnown ? id : throw new ConfigurationException("No token has this id.");
    }

    private static AccessToken ToToken(NewToken body)
    {
        var token = new AccessToken(body.Name, RoleOf(body.Role), body.Sha256.ToLowerInvariant(), Rules: []);
        NewRule[] more = body.MoreRules ?? [];
        if (body.Prefix is not null || more is not [])
        {
            ConfigurationException.ThrowIf(body.Prefix is null || more.Contains(null), "Each rule needs a prefix.");
            NewRule[] rules = [new(body.Role, body.Prefix!), .. more];
            token = token.With(rules.Select(static rule => new TokenRule(RoleOf(rule.Role), rule.Prefix)));
        }

        ConfigurationRules.Check(token);
        return token;
    }

    private static TokenRole RoleOf(string name) =>
        RoleNames.Parse(name) ?? throw new ConfigurationException($"The roles are {string.Join(", ", RoleNames.All)}.");

    private static Task RespondAsync(HttpContext context, ConfigurationChange change, ConfigurationResult result)
    {
        if (result.Refusal is { } refusal)
        {
            return Problems.WriteAsync(context, new(StatusCodes.Status409Conflict, ProblemType.Conflict, refusal));
        }

        if (result.Doubt is { } doubt)
        {
            return Problems.WriteAsync(context, ApiProblem.Unavailable(ProblemType.OutcomeUnknown, doubt));
        }

        bool mayRevoke = change.Revoked.Length > 0 || change.ReplacesTokens;
        var response = new ConfigurationChangeResponse(result.Changes, mayRevoke, result.Unconfirmed);
        return RespondAsync(context, JsonText.Serialize(response));
    }

    private static Task RespondAsync(HttpContext context, byte[] json) =>
        ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, json, ignoresMemoryLimit: true);

    private sealed class ChangeBody
    {
        public NewValue? Set { get; init; }

        public NewToken? Create { get; init; }

        public string? Revoke { get; init; }

        public string? Apply { get; init; }

        public string? Keep { get; init; }

        public bool AllowEvictionOrWriteStop { get; init; }

        public bool AllowRevocation { get; init; }
    }

    private sealed record NewValue(string Name, string Value);

    private sealed record NewToken(string Name, string Role, string Sha256)
    {
        public string? Prefix { get; init; }

        public NewRule[]? MoreRules { get; init; }
    }

    private sealed record NewRule(string Role, string Prefix);
}
