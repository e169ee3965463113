using System.Text;
using Diststore.Core.Evaluation;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Tests.Common.Redis;

/// <summary>Builds and evaluates commands without a session.</summary>
internal static class TestCommands
{
    /// <summary>Returns a command of database 0. Single spaces separate its arguments.</summary>
    public static ClientCommand Parse(string text)
    {
        byte[][] arguments = Array.ConvertAll(text.Split(' '), Encoding.Latin1.GetBytes);
        var info = (DataCommandSpec)DataCommands.Table.Find(arguments)!;
        Assert.Null(info.FindKeys(arguments, database: 0, KeyRights.All, out string[] keys));
        KeyScope? scope = info.Has(CommandFlags.Scans) ? new KeyScope(Database: 0, KeyRights.All) : null;
        return info.ToCommand(arguments, keys, protocol: 2, scope);
    }

    /// <summary>Returns a command such as EVAL for database 0, of a client with an allowed prefix.</summary>
    public static ClientCommand ScriptCommand(byte[][] arguments, string[] keys, string prefix = "") =>
        ((DataCommandSpec)DataCommands.Table.Find(arguments)!).ToCommand(
            arguments,
            keys,
            protocol: 2,
            new KeyScope(Database: 0, new KeyRights(new(prefix), new(prefix)))
        );

    /// <summary>Evaluates a command as a node does, so that exceptions become results.</summary>
    public static CommandResult Run(this CommandEngine engine, Command command, KeySpace keys) =>
        new CommandRunner(engine, NullLogger.Instance).Run(command, keys);

    /// <summary>Returns the reply with spaces for its line ends.</summary>
    public static string Text(this CommandResult result) =>
        Encoding.Latin1.GetString(result.Reply!).ReplaceLineEndings(" ").Trim();

    /// <summary>Moves the changes to the stored entries, and returns them.</summary>
    public static List<Entry> Commit(this KeySpace keys)
    {
        List<Entry> changes = [];
        keys.TakeChanges((entry, _) => changes.Add(entry));
        changes.ForEach(entry => keys.Stored[entry.Key] = KeyState.Of(entry));
        return changes;
    }
}
