using System.CommandLine;
using Diststore.Core.Model.Stores;

namespace Diststore.Cli.Invocation;

/// <summary>The option <c>--db</c>. The keys of the Redis database N are stored below <c>redis/N/</c>.</summary>
internal sealed class DatabaseOption : Option<string?>
{
    /// <summary>The beginning of the stored keys of the databases 1 to 15.</summary>
    public const string Reserved = DatabasePrefixes.Reserved;

    public DatabaseOption()
        : base("--db")
    {
        Description = "Use the keys of this Redis database. For 1 to 15, this puts redis/N/ before each key.";
        HelpName = "0-15";
        AcceptOnlyFromAmong([.. Enumerable.Range(0, DatabasePrefixes.Count).Select(static database => $"{database}")]);
    }

    /// <summary>Returns the stored form of a key or a prefix.</summary>
    public string ToStored(ParseResult parsed, string key) =>
        parsed.GetValue(this) is null or "0" ? key : $"{Reserved}{parsed.GetValue(this)}/{key}";

    /// <summary>Returns the keys of the chosen database that have a prefix.</summary>
    public KeySelection Select(ParseResult parsed, string prefix) =>
        parsed.GetValue(this) == "0"
            ? new KeySelection(prefix, HidesDatabases: true)
            : KeySelection.Of(ToStored(parsed, prefix));
}
