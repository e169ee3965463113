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
    /// The time after which a report is dropped, and its gateway is no longer shown. It covers five reports, because a
    /// gateway reports every two seconds.
    /// </summary>
    public static readonly TimeSpan Retention = TimeSpan.FromSeconds(10);

    // Limits the total length of the hot keys in the reports that this node passes on in one reply. That is room for
    // four reports of the maximum size. About five nodes have a report of the same gateway, so another node may still
    // pass on the keys that this one leaves out.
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
    /// Returns all reports, but without their hot keys once the total length of those exceeds
    /// <see cref="MaxKeyCharacters"/>.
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

    /// <summary>Returns a report without its hot keys.</summary>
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
