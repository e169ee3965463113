using System.Collections.Concurrent;
using Diststore.Contracts;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Grains;

/// <summary>The latest statistics that each gateway has reported to this node. Thread-safe.</summary>
internal sealed class GatewayReports(TimeProvider time)
{
    /// <summary>Limits the number of gateways. Reports of further ones are ignored.</summary>
    public const int MaxGateways = 256;

    /// <summary>
    /// The time after which a report is dropped, so that its gateway is no longer shown. A gateway reports every two
    /// seconds, which is five times within this time.
    /// </summary>
    public static readonly TimeSpan Retention = TimeSpan.FromSeconds(10);

    // Limits the total length of the hot keys in all reports that this node passes on in one reply. The limit allows
    // four reports of the maximum size. A gateway reports to changing nodes, so another node may pass on the hot keys
    // that this node leaves out.
    private const int MaxKeyCharacters = 4 * ProcessStats.MaxKeyCharacters;

    private readonly ConcurrentDictionary<Guid, StoredReport> _reports = new();

    /// <summary>Stores a report, which replaces the gateway's earlier one.</summary>
    public void Add(Guid id, ProcessStats stats)
    {
        if (_reports.ContainsKey(id) || DropOldAndGetRecent().Length < MaxGateways)
        {
            _reports[id] = new StoredReport(stats, time.GetTimestamp());
        }
    }

    /// <summary>
    /// Returns all reports. Once the total length of their hot keys exceeds <see cref="MaxKeyCharacters"/>, the
    /// remaining reports are returned without hot keys.
    /// </summary>
    public static IEnumerable<GatewayReport> LimitKeys(IEnumerable<GatewayReport> reports)
    {
        int characters = 0;
        foreach (GatewayReport report in reports)
        {
            characters += report.Stats.Keys.Sum(static key => key.Key.Length);
            yield return characters <= MaxKeyCharacters ? report : WithoutKeys(report);
        }
    }

    public static GatewayReport WithoutKeys(GatewayReport report) =>
        report with
        {
            Stats = report.Stats with { Keys = [] },
        };

    /// <summary>Returns the reports that are recent enough, and drops the others.</summary>
    public GatewayReport[] DropOldAndGetRecent()
    {
        foreach ((Guid id, StoredReport report) in _reports)
        {
            if (time.GetElapsedTime(report.ReceivedAt) > Retention)
            {
                _reports.TryRemove(KeyValuePair.Create(id, report));
            }
        }

        return [.. _reports.Select(pair => ToReport(pair.Key, pair.Value))];
    }

    private GatewayReport ToReport(Guid id, StoredReport stored) =>
        new(id, stored.Stats, time.GetElapsedTime(stored.ReceivedAt));

    private readonly record struct StoredReport(ProcessStats Stats, long ReceivedAt);
}
