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
    /// The time after which a report expires, so that its gateway is no longer shown. A gateway reports five times
    /// within it.
    /// </summary>
    public static readonly TimeSpan Retention = TimeSpan.FromSeconds(10);

    // Limits the total length of the hot keys in all reports that this node passes on in one reply. The limit allows
    // four reports of the maximum size. A gateway reports to two nodes, so another node may pass on the hot keys
    // that this node leaves out.
    private const int MaxKeyCharacters = 4 * ProcessStats.MaxKeyCharacters;

    private readonly ConcurrentDictionary<Guid, StoredReport> _reports = new();

    /// <summary>The reports that have arrived within <see cref="Retention"/>.</summary>
    public GatewayReport[] Recent => [.. All.Where(static report => report.Age <= Retention)];

    /// <summary>The older reports. They stay until <see cref="Remove"/>.</summary>
    public GatewayReport[] Expired => [.. All.Where(static report => report.Age > Retention)];

    public IEnumerable<GatewayReport> All =>
        _reports.Values.Select(stored => stored.Report with { Age = time.GetElapsedTime(stored.ReceivedAt) });

    /// <summary>Stores a report in place of the gateway's earlier one. Returns false if there is no room.</summary>
    public bool TryAdd(GatewayReport report)
    {
        if (_reports.Count >= MaxGateways && !_reports.ContainsKey(report.Id))
        {
            return false;
        }

        _reports[report.Id] = new StoredReport(report, time.GetTimestamp());
        return true;
    }

    /// <summary>Removes a report, unless a newer one has replaced it.</summary>
    public void Remove(GatewayReport report)
    {
        if (_reports.TryGetValue(report.Id, out StoredReport stored) && stored.Report.Number == report.Number)
        {
            _reports.TryRemove(KeyValuePair.Create(report.Id, stored));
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

    private readonly record struct StoredReport(GatewayReport Report, long ReceivedAt);
}
