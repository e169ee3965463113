using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>Creates the condition of a write from the options <c>--if-absent</c> and <c>--if-version</c>.</summary>
internal static class WriteConditions
{
    /// <exception cref="UsageException">Both conditions are given, or the version is invalid.</exception>
    public static WriteCondition? Of(bool ifAbsent, string? ifVersion)
    {
        if (ifAbsent && ifVersion is not null)
        {
            throw new UsageException("--if-absent and --if-version cannot be combined");
        }

        if (ifVersion is null)
        {
            return ifAbsent ? WriteCondition.IfAbsent : null;
        }

        if (!EntryVersion.TryParse(ifVersion, out EntryVersion version))
        {
            throw new UsageException($"'{ifVersion}' is not a valid version, such as 3-1042");
        }

        return WriteCondition.IfVersion(version);
    }
}
