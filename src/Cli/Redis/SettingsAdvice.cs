namespace Diststore.Cli.Redis;

/// <summary>Describes the settings of a Redis that programs can rely on, and that an import does not copy.</summary>
internal static class SettingsAdvice
{
    public const string KeyEventsSetting = "notify-keyspace-events";

    // The flags that a node takes, from docs/reference/redis.md.
    private const string KnownFlags = "AKEg$lshzxet";

    /// <summary>Describes the flags of keyspace events, which are null if the source does not tell them.</summary>
    public static string OfKeyEvents(string? flags)
    {
        if (flags is null)
        {
            return $"the source does not tell its {KeyEventsSetting}; "
                + "if programs use keyspace events, set the same flags at the target with CONFIG SET";
        }

        if (flags.Length == 0)
        {
            return $"the source has {KeyEventsSetting} off, which is also the default of the target";
        }

        string known = string.Concat(flags.Where(KnownFlags.Contains));
        string unknown = string.Concat(flags.Except(KnownFlags));
        string advice =
            $"the source has {KeyEventsSetting} '{flags}'; "
            + $"after the import, send CONFIG SET {KeyEventsSetting} '{known}' to the target";
        return unknown.Length == 0 ? advice : $"{advice}, which lacks the events '{unknown}'";
    }

    /// <summary>Describes <c>maxmemory-policy</c>, which is null if the source does not tell it.</summary>
    public static string OfEviction(string? policy)
    {
        if (policy == "noeviction")
        {
            return "the source has maxmemory-policy noeviction, which is also the default of the target";
        }

        string finding = policy is null ? "does not tell its maxmemory-policy" : $"has maxmemory-policy {policy}";
        return $"the source {finding}; the target evicts keys only if you set Data:MaxBytes and "
            + "Redis:EvictableDatabases with diststore config. Give a cache one of the databases 1 to 15 for itself";
    }
}
