using Diststore.Core.Model.Stores;
using Diststore.Server.Settings;
using Diststore.Storage;
using Diststore.Storage.Files;

namespace Diststore.Silo.Settings;

/// <summary>Chooses the names of nodes by the folders that an earlier run has left.</summary>
internal static class NodeFolders
{
    private const string NamePrefix = "node-";

    /// <summary>Returns the name of a node. The node's folder has the same name.</summary>
    public static string NameOf(int number) => $"{NamePrefix}{number}";

    /// <summary>
    /// Returns the name of a node whose settings name neither it nor its folder. A new container has a new host name,
    /// so the name of the only store wins. The stores of <c>--nodes</c> do not count.
    /// </summary>
    /// <exception cref="ConfigurationException">There are several stores, and none has the host name.</exception>
    public static string ChooseName(string parent, string hostName)
    {
        if (!Directory.Exists(parent) || DataDirectory.ContainsStore(Path.Combine(parent, hostName)))
        {
            return hostName;
        }

        string[] names =
        [
            .. Directory
                .GetDirectories(parent, "*", new EnumerationOptions())
                .Where(DataDirectory.ContainsStore)
                .Select(static folder => Path.GetFileName(folder))
                .Except(Enumerable.Range(1, SiloSettings.MaxNodes).Select(NameOf))
                .Order(StringComparer.Ordinal),
        ];
        ConfigurationException.ThrowIf(
            names.Length > 1,
            $"{Path.GetFullPath(parent)} has the stores of {string.Join(", ", names)}, but none for the host name "
                + $"{hostName}. Set Diststore:Node:Name to the one to use, or to a new name for an empty store."
        );
        return names.FirstOrDefault(hostName);
    }

    /// <summary>
    /// Returns the names of the nodes to start, normally the first <paramref name="count"/> ones. If an earlier run had
    /// more nodes, the masters of that run are always included, because only masters have the data. So the result can
    /// have more than <paramref name="count"/> names.
    /// </summary>
    /// <param name="count">The value of <c>--nodes</c>.</param>
    /// <param name="settingsOf">Returns the settings of a node.</param>
    public static string[] Choose(int count, Func<string, SiloSettings> settingsOf)
    {
        string[] defaultNames = [.. Enumerable.Range(1, count).Select(NameOf)];
        IEnumerable<SiloSettings> allNodes = Enumerable
            .Range(1, SiloSettings.MaxNodes)
            .Select(NameOf)
            .Select(settingsOf);
        SiloSettings[] nodesWithStore = [.. allNodes.Where(static node => DataDirectory.ContainsStore(node.DataPath))];
        if (nodesWithStore.All(node => defaultNames.Contains(node.Node.Name)))
        {
            return defaultNames;
        }

        StoreState? stateWithNewestView = nodesWithStore.Select(ReadState).MaxBy(static state => state?.View?.Epoch);
        if (stateWithNewestView?.View is not { } view)
        {
            return defaultNames;
        }

        // The other master is needed even if this view names it as a learner. A later view, which no store has, may
        // have added the learner to the in-sync set. So ViewRecovery waits for the learner's answer before restoring
        // the view.
        List<string> masters = [view.Primary.Name];
        if (view.Other is { } other)
        {
            masters.Add(other.Name);
        }

        // All masters are chosen. Default names fill the remaining places up to "count".
        IEnumerable<string> chosen = masters.Union(defaultNames).Take(Math.Max(count, masters.Count));

        // Shorter names come first, so that node-2 is before node-10.
        return [.. chosen.OrderBy(static name => name.Length).ThenBy(static name => name)];
    }

    private static StoreState? ReadState(SiloSettings node)
    {
        try
        {
            RocksStore store = RocksStore.Open(node.ToStoreOptions());
            StoreState state = store.State;
            store.DisposeAsync().AsTask().Wait();
            return state;
        }
        catch (StoreOpenException)
        {
            return null; // if the node is chosen, its start reports the error
        }
    }
}
