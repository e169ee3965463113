using System.Collections.Concurrent;
using Diststore.Contracts;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Grains;

/// <summary>The last reports of the gateways that report to this node. Thread-safe.</summary>
internal sealed class GatewayReports(TimeProvider time)
{
    /// <summary>Limits the number of gateways. Reports of further ones are ignored.</summary>
    public const int MaxGateways = 256;

    /// <summary>A gateway reports every two seconds. Without a report for this time it is no longer shown.</summary>
    public static readonly TimeSpan Retention = TimeSpan.FromSeconds(10);

    // Limits the keys of all reports in one reply. About five nodes have a report of the same gateway.
    private const int MaxKeyCharacters = 4 * ProcessStats.MaxKeyCharacters;

    private readonly ConcurrentDictionary<Guid, StoredReport> _reports = new();

    /// <summary>Stores a report, which replaces the gateway's earlier one.</summary>
    public void Add(Guid id, ProcessStats stats)
    {
        if (_reports.ContainsKey(id) || Current().Length < MaxGateways)
        {
            _reports[id] = new StoredReport(stats, time.GetTimestamp());
        }
    }

    /// <summary>Leaves out the keys of some reports if a reply would be too long.</summary>
    public static IEnumerable<GatewayReport> LimitKeys(IEnumerable<GatewayReport> reports)
    {
        int characters = 0;
        foreach (GatewayReport report in reports)
        {
            characters += report.Stats.Keys.Sum(static key => key.Key.Length);
            yield return characters <= MaxKeyCharacters ? report : WithoutKeys(report);
        }
    }

    /// <summary>Returns a report without its hot keys.</summary>
    public static GatewayReport WithoutKeys(GatewayReport report) =>
        report with
        {
            Stats = report.Stats with { Keys = [] },
        };

    /// <summary>Returns the reports that are recent enough, and drops the others.</summary>
    public GatewayReport[] Current()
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
