using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Paxos;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Configuration;

/// <summary>Checks an operator's change against the cluster's state, stores it, and spreads it. Thread-safe.</summary>
internal sealed class ConfigurationChanger(
    ConfigurationStore store,
    SiloSettings settings,
    Node node,
    HostServices services,
    ITransport transport,
    IGrainFactory grains,
    EventRecorder events,
    TimeProvider time
) : IConfigurationChanger
{
    private const int MaxNamedTokens = 10;

    // A lower quota is probably a size that lacks its unit.
    private const long MinPlausibleQuotaBytes = 1 << 20;

    // Below the 5 s for which a gateway waits for the whole change.
    private static readonly TimeSpan ConfirmationTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ConfirmationPause = TimeSpan.FromMilliseconds(50);

    /// <summary>Throws if the cluster cannot take a change in its present state.</summary>
    /// <param name="change">The change, with the operator's confirmations.</param>
    /// <param name="former">The configuration before the change.</param>
    /// <param name="next">The configuration after the change.</param>
    /// <param name="mastersInSync">The number of masters that are in sync and answer.</param>
    /// <param name="dataBytes">The size of the data; <see cref="long.MaxValue"/> if it is unknown.</param>
    public static void Check(
        ConfigurationChange change,
        ClusterConfiguration former,
        ClusterConfiguration next,
        int mastersInSync,
        long dataBytes
    )
    {
        // Otherwise any client of an open cluster could lock out all others.
        ConfigurationException.ThrowIf(
            former.Tokens.Length == 0 && next.Tokens.Length > 0,
            "This cluster is open, so only root on a node can create its first token: 'diststore token recover'. "
                + "With --nodes, restart diststored with the setting Security:Tokens instead."
        );

        // An export turns all tokens into those of a file. So a later file with one token could revoke all others.
        AccessToken[] omitted =
        [
            .. former.Tokens.Where(token => next.Revoked.Contains(token.Id) && !change.Revoked.Contains(token.Id)),
        ];
        ConfigurationException.ThrowIf(
            omitted.Length > 0 && !change.AllowsRevocation,
            $"The file lacks {omitted.Length} of the tokens of earlier files, and would revoke them for good: "
                + $"{string.Join(", ", omitted.Take(MaxNamedTokens))}. "
                + "To keep them, add their lines from 'diststore config export'. To revoke them, add --yes."
        );

        var before = ClusterSettings.Of(former);
        var after = ClusterSettings.Of(next);
        ConfigurationException.ThrowIf(
            after.MinInSync > before.MinInSync && mastersInSync < after.MinInSync,
            "Masters:MinInSync=2 would stop all writes. Try again when 'diststore cluster' shows two masters in sync."
        );

        if (!change.AllowsEvictionOrWriteStop)
        {
            CheckQuota(before, after, dataBytes);
        }
    }

    public async Task<ConfigurationResult> ChangeAsync(ConfigurationChange change)
    {
        if (change.ReplacesTokens && settings.Local.ReplacesTokens && settings.Cluster.Join.Count == 0)
        {
            return new ConfigurationResult
            {
                Refusal =
                    "Nothing was changed. This node has no Cluster:Join, so its next start would replace these "
                    + "tokens with those of its own settings. Edit Security:TokensFile, or use 'diststore token'.",
            };
        }

        if (change.Settings.Count > 0)
        {
            await node.Admin.GetStatusAsync(); // renews what the node knows of the masters
        }

        ClusterConfiguration former = store.Current;
        ClusterConfiguration next;
        try
        {
            next = await store.ChangeAsync(stored =>
            {
                former = stored;
                ClusterConfiguration changed = stored.Apply(change);
                Check(change, stored, changed, CountMasters(), FindDataBytes());
                return changed;
            });
        }
        catch (ConfigurationException exception)
        {
            return new ConfigurationResult { Refusal = $"Nothing was changed. {exception.Message}" };
        }
        catch (MetadataUnavailableException exception)
        {
            return new ConfigurationResult { Doubt = $"{exception.Message.TrimEnd('.')}; repeat the change later" };
        }

        string[] changes = ConfigurationRules.Describe(change, former, next);
        if (next.Version != former.Version)
        {
            events.ConfigurationChanged(string.Join("; ", changes), change.RequestedBy);
        }

        return new ConfigurationResult { Changes = changes, Unconfirmed = await SpreadAsync(next.Version) };
    }

    private static void CheckQuota(ClusterSettings before, ClusterSettings after, long dataBytes)
    {
        long quota = after.DataMaxBytes;
        bool isLowered = quota > 0 && (before.DataMaxBytes == 0 || quota < before.DataMaxBytes);
        bool hasFurtherDatabase = after.EvictableDatabases.Except(before.EvictableDatabases).Any();
        bool hasLessRoom = after.EvictableDatabases.Count > 0 && isLowered;
        ConfigurationException.ThrowIf(
            (hasFurtherDatabase || hasLessRoom) && dataBytes >= IClusterSettings.EvictionShare * quota,
            $"This change would evict keys of the databases {string.Join(", ", after.EvictableDatabases)}. "
                + "To confirm that, add --yes."
        );

        string data = dataBytes == long.MaxValue ? "the primary does not tell its size" : $"it has {dataBytes} bytes";
        ConfigurationException.ThrowIf(
            isLowered && (quota <= dataBytes || quota < MinPlausibleQuotaBytes),
            $"A quota of {quota} bytes may leave the data no room, which stops writes: {data}. "
                + "Give a size with its unit, such as 20GiB. To confirm this one, add --yes."
        );
    }

    // A new cluster elects its masters only with the first request for a key. Until then, the candidates count.
    private int CountMasters() =>
        node.KnownView is null
            ? node.LastReplies.Count(static reply => reply.CanTakeRole)
            : node.Availability.InSync.Length;

    private long FindDataBytes()
    {
        if (node.KnownView is not { } view)
        {
            return node.LastReplies.Sum(static reply => reply.Details.LiveBytes);
        }

        // A primary that has not answered may have any amount.
        return node.LastReplies.FirstOrDefault(reply => reply.Id == view.Primary)?.Details.LiveBytes ?? long.MaxValue;
    }

    // Returns the processes that have not confirmed the version in time. A node that is down may be only cut off.
    private async Task<string[]> SpreadAsync(ConfigurationVersion version)
    {
        long startedAt = time.GetTimestamp();
        string[] nodes = [.. transport.Members];
        List<Confirmation> replies = [.. nodes.Select(static name => new Confirmation(name, Guid.Empty, false))];
        string[] unconfirmed = nodes;
        while (unconfirmed.Length > 0 && time.GetElapsedTime(startedAt) < ConfirmationTimeout)
        {
            await Task.Delay(ConfirmationPause, time);
            Confirmation[][] round = await Task.WhenAll(nodes.Select(AskAsync));
            replies = [.. replies.Union(round.SelectMany(static reply => reply))];
            unconfirmed =
            [
                .. replies
                    .GroupBy(static reply => (reply.Name, reply.GatewayId))
                    .Where(static process => !process.Any(static reply => reply.HasVersion))
                    .Select(static process => process.Key.Name),
            ];
        }

        return [.. unconfirmed.Union(services.Down().Select(static down => down.Name).Except(nodes))];

        async Task<Confirmation[]> AskAsync(string name)
        {
            Task<Confirmation[]> call = grains.GetGrain<IMonitorGrain>(name).ConfirmAsync(version);
            await call.WaitAsync(ConfirmationTimeout / 3, time).IgnoreFailure();
            return call.IsCompletedSuccessfully ? await call : [];
        }
    }
}
