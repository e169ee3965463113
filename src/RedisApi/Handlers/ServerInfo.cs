using System.Diagnostics;
using System.Text;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;

namespace Diststore.RedisApi.Handlers;

/// <summary>
/// Executes one INFO or CONFIG GET. The figures about the data come from the primary, and all others from this
/// process. A figure that is unknown is left out.
/// </summary>
internal sealed class ServerInfo(Session session)
{
    /// <summary>The longest wait of INFO and CONFIG for the primary. Clients send these while they connect.</summary>
    public static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(1);

    private static readonly DateTimeOffset ProcessStart = Process.GetCurrentProcess().StartTime;

    private static readonly string[] Sections =
    [
        "Server",
        "Clients",
        "Memory",
        "Persistence",
        "Stats",
        "Replication",
        "Commandstats",
        "Errorstats",
        "Cluster",
        "Keyspace",
    ];

    private readonly RedisCalls _cluster = session.Services.Cluster;
    private readonly RedisCounters _counters = session.Services.Counters;
    private KeyTotals? _totals; // null without an answer of the primary

    // StackExchange.Redis requires this of a Sentinel, and begins only those connections with SENTINEL.
    private string Mode => SentinelCommands.Specs.Contains(session.FirstCommand) ? "sentinel" : "standalone";

    private TimeSpan Uptime => _cluster.Time.GetUtcNow() - ProcessStart;

    // The eviction policy is that of the selected database, so job queues warn if their database is evictable. "lrm" is
    // Redis' name for "least recently modified". Database 0 is never evictable.
    private string? Policy =>
        _totals?.EvictableDatabases.Contains(session.Settings.Database) switch
        {
            true => "allkeys-lrm",
            null when session.Settings.Database > 0 => null,
            _ => "noeviction",
        };

    public async ValueTask InfoAsync(byte[][] arguments, RespWriter reply)
    {
        if (SectionsOf(arguments).Any(static section => section is "Memory" or "Stats" or "Keyspace"))
        {
            await ReadTotalsAsync();
        }

        reply.Verbatim(string.Join("\r\n", SectionsOf(arguments).Select(TextOf)));
    }

    public async ValueTask ConfigAsync(byte[][] arguments, RespWriter reply)
    {
        string[] ofCluster = ["maxmemory", "maxmemory-policy", KeyEvents.Setting];
        if (Array.Exists(ofCluster, setting => IsRequested(setting, arguments)))
        {
            await ReadTotalsAsync();
        }

        WriteSettings(arguments, reply);
    }

    private static IEnumerable<string> SectionsOf(byte[][] arguments)
    {
        string[] requested = [.. arguments.Skip(1).Select(CommandContext.Option)];
        bool wantsAll = requested.Any(static name => name is "ALL" or "EVERYTHING");
        bool wantsDefault = requested.Length == 0 || requested.Contains("DEFAULT");
        return Sections.Where(section =>
            wantsAll
            || (wantsDefault && section != "Commandstats")
            || requested.Contains(section, StringComparer.OrdinalIgnoreCase)
        );
    }

    private static string[] SizeLines(string name, long? bytes) =>
        [$"{name}:{bytes}", $"{name}_human:{bytes / (double)(1 << 20):0.00M}"];

    // Redis' "calls" and "failed_calls" leave out the commands that were refused.
    private static string CommandLine(string name, CommandCounts counts)
    {
        long refused = counts.Refused; // first, because it rises after the errors
        long calls = counts.Calls - refused;
        long microseconds = counts.Ticks / TimeSpan.TicksPerMicrosecond;
        double mean = microseconds / Math.Max(1.0, calls);
        return $"cmdstat_{name}:calls={calls},usec={microseconds},usec_per_call={mean:0.00},"
            + $"rejected_calls={refused},failed_calls={counts.Errors - refused}";
    }

    private static bool IsRequested(string setting, byte[][] arguments) =>
        arguments
            .Skip(2)
            .Select(static pattern => Encoding.UTF8.GetBytes(Errors.ToShortText(pattern).ToLowerInvariant()))
            .Any(pattern => Glob.Matches(pattern, Encoding.ASCII.GetBytes(setting)));

    private async Task ReadTotalsAsync()
    {
        // The handlers of a transaction cannot wait.
        if (!_cluster.HasLostPrimary && session.Multi is null)
        {
            Task<Reply<ListResult>> listing = _cluster.Store.ListAsync(ListQuery.OfTotals).AsTask();
            await listing.WaitAsync(MaxWait, _cluster.Time).IgnoreFailure();
            _totals = listing.IsCompleted ? (await listing).Value?.Totals : null;
        }
    }

    // A line that ends with its colon has an unknown figure.
    private string TextOf(string section) =>
        $"# {section}\r\n"
        + string.Concat(LinesOf(section).Where(static line => line[^1] != ':').Select(static line => line + "\r\n"));

    // Every process reports Redis' role "master", because clients refuse to write to a replica. That role is unrelated
    // to the masters of the cluster. "loading:1" is Redis' sign that a server cannot serve commands for now.
    private IEnumerable<string> LinesOf(string section) =>
        section switch
        {
            "Server" =>
            [
                $"redis_version:{DataCommands.RedisVersion}",
                $"redis_mode:{Mode}\r\nserver_name:diststore\r\narch_bits:64",
                $"process_id:{Environment.ProcessId}",
                $"run_id:{session.Services.RunId}",
                $"uptime_in_seconds:{(long)Uptime.TotalSeconds}",
                $"uptime_in_days:{Uptime.Days}",
            ],
            "Clients" =>
            [
                $"connected_clients:{session.Services.Sessions.Count}",
                $"maxclients:{session.Services.MaxConnections}",
                $"blocked_clients:{session.Services.Waiters.Count}",
            ],
            "Memory" =>
            [
                .. SizeLines("used_memory", _totals?.LiveBytes),
                .. SizeLines("used_memory_rss", Environment.WorkingSet),
                .. SizeLines("used_memory_peak", _totals?.PeakBytes),
                $"used_memory_peak_perc:{_totals?.LiveBytes / Math.Max(1.0, _totals?.PeakBytes ?? 0):0.00%}",
                .. SizeLines("total_system_memory", GC.GetGCMemoryInfo().TotalAvailableMemoryBytes),
                .. SizeLines("maxmemory", _totals?.MaxBytes),
                $"maxmemory_policy:{Policy}",
            ],
            "Persistence" => [_cluster.HasLostPrimary ? "loading:1" : "loading:0"],
            "Stats" =>
            [
                $"total_connections_received:{session.Services.LastSessionId}",
                $"total_commands_processed:{_counters.Sum(static counts => counts.Calls)}",
                $"instantaneous_ops_per_sec:{_counters.MeasureCallsPerSecond():0}",
                $"total_net_input_bytes:{_counters.InputBytes}",
                $"total_net_output_bytes:{_counters.OutputBytes}",
                $"expired_keys:{_totals?.ExpiredKeys}",
                $"evicted_keys:{_totals?.EvictedKeys}",
                $"keyspace_hits:{_counters.Sum(static counts => counts.Hits)}",
                $"keyspace_misses:{_counters.Sum(static counts => counts.Misses)}",
                $"total_error_replies:{_counters.Errors.Values.Sum()}",
                // An import learns from these whether its source has lost its data.
                $"timeline:{_totals?.Timeline}",
                $"total_flushall:{_totals?.Flushes.OfAll}",
                $"total_flushdb:{_totals?.Flushes.OfOneDatabase}",
                $"pending_flushes:{_totals?.PendingFlushes}",
            ],
            "Commandstats" => _counters.Commands.Select(static command => CommandLine(command.Key, command.Value)),
            "Errorstats" => _counters.Errors.Select(static error => $"errorstat_{error.Key}:count={error.Value}"),
            "Replication" => ["role:master", "connected_slaves:0"],
            "Cluster" => ["cluster_enabled:0"],
            _ => Enumerable
                .Range(0, Databases.Count)
                .Where(number => _totals?.Counts.KeysOf(number) > 0 && MayCount(number))
                .Select(KeyspaceLine),
        };

    // Monitoring agents require avg_ttl. Redis also reports 0 while it has no estimate.
    private string KeyspaceLine(int number) =>
        $"db{number}:keys={_totals!.Counts.KeysOf(number)},expires={_totals.Counts.ExpiringOf(number)},avg_ttl=0";

    // The key counts are those of whole databases, so the client's access token must allow all keys of the database.
    private bool MayCount(int number) => new KeyScope(number, session.User.Keys).HasWholeDatabase;

    // These settings of Redis only describe how Diststore behaves.
    private void WriteSettings(byte[][] arguments, RespWriter reply)
    {
        (string Name, object? Value)[] settings =
        [
            ("databases", Databases.Count),
            ("maxclients", session.Services.MaxConnections),
            ("maxmemory", _totals?.MaxBytes),
            ("maxmemory-policy", Policy),
            (KeyEvents.Setting, _totals is null ? null : KeyEvents.Format(_totals.EventFlags)),
            ("proto-max-bulk-len", session.Services.MaxValueBytes),
            ("slowlog-log-slower-than", SlowLog.MinTime.TotalMicroseconds),
            ("slowlog-max-len", SlowLog.MaxEntries),
            ("timeout", 0),
            ("save", ""),
            ("appendonly", "yes"),
        ];
        settings = Array.FindAll(settings, setting =>
            setting.Value is not null && IsRequested(setting.Name, arguments)
        );
        reply.Map(settings.Length);
        foreach ((string name, object? value) in settings)
        {
            reply.Bulks(name, $"{value}");
        }
    }
}
