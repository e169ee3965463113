using System.Globalization;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Silo.Hosting;
using Diststore.Storage;
using Diststore.Storage.Files;

namespace Diststore.Silo.Settings;

/// <summary>Chooses the nodes of <c>--nodes N</c> by the folders that an earlier run has left.</summary>
internal static class NodeFolders
{
    private const string Prefix = "node-";

    /// <summary>Returns the name of a node, which is also that of its folder.</summary>
    public static string NameOf(int number) => string.Create(CultureInfo.InvariantCulture, $"{Prefix}{number}");

    /// <summary>
    /// Returns the names of the nodes to start: the first <paramref name="count"/> ones. If an earlier run had more,
    /// its masters come first, because only they have the data. There are more than <paramref name="count"/> then if
    /// the masters need that.
    /// </summary>
    /// <param name="count">The value of <c>--nodes</c>.</param>
    /// <param name="settingsOf">Returns the settings of a node.</param>
    public static string[] Choose(int count, Func<string, SiloSettings> settingsOf)
    {
        string[] first = [.. Enumerable.Range(1, count).Select(NameOf)];
        SiloSettings[] stored =
        [
            .. Enumerable
                .Range(1, SiloSettings.MaxNodes)
                .Select(NameOf)
                .Select(settingsOf)
                .Where(static node => DataDirectory.ContainsStore(node.DataPath)),
        ];
        if (
            stored.All(node => first.Contains(node.Node.Name))
            || stored.Select(ReadState).MaxBy(static state => state?.View?.Epoch) is not { View: { } view }
        )
        {
            return first;
        }

        // The registry also waits for a learner, which may have joined the in-sync set.
        string[] masters =
        [
            .. new[] { view.Primary, view.Other }.OfType<MasterId>().Select(static master => master.Name),
        ];
        return
        [
            .. masters
                .Union(first)
                .Take(Math.Max(count, masters.Length))
                .OrderBy(static name => name.Length)
                .ThenBy(static name => name),
        ];
    }

    private static StoreState? ReadState(SiloSettings node)
    {
        try
        {
            RocksStore store = RocksStore.Open(
                NodeStore.OptionsOf(node.ToHostedSettings(), TimeProvider.System, logger: null)
            );
            StoreState state = store.State;
            store.DisposeAsync().AsTask().Wait();
            return state;
        }
        catch (StoreOpenException)
        {
            return null; // if the node is chosen, its start reports this
        }
    }
}
