using System.Globalization;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Server.Formats;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Settings.Cluster;

/// <summary>The parsed settings of a <see cref="ClusterConfiguration"/>. Immutable.</summary>
public sealed class ClusterSettings : IClusterSettings
{
    private readonly MastersOptions _masters = new();
    private readonly DataOptions _data = new();
    private readonly RedisOptions _redis = new();
    private readonly HistoryOptions _history = new();

    /// <summary>Parses settings by the rules of a settings file. The others get their defaults.</summary>
    /// <exception cref="ConfigurationException">A value is invalid.</exception>
    public ClusterSettings(IEnumerable<KeyValuePair<string, string>> settings)
    {
        var named = settings.ToDictionary(static one => $"Diststore:{one.Key}", static one => (string?)one.Value);
        var sections = new Dictionary<string, object>
        {
            ["Masters"] = _masters,
            ["Data"] = _data,
            ["Redis"] = _redis,
            ["History"] = _history,
        };
        SettingsBinder.Bind(new ConfigurationBuilder().AddInMemoryCollection(named).Build(), sections);
        EvictableDatabases = [.. _redis.EvictableDatabases.Select(ParseDatabase).Distinct().Order()];
        ConfigurationException.ThrowIf(
            _history.Prefixes.Exists(static prefix => prefix is "" or [.., '*'] || prefix.Any(char.IsControl)),
            "Diststore:History:Prefixes takes prefixes such as config/, without * and control characters."
        );
        HistoryKeys = new PrefixSet(_history.Prefixes);
        ConfirmedTime = Rfc3339.Parse(_masters.ConfirmedTime);
        ConfigurationException.ThrowIf(
            ConfirmedTime is null && _masters.ConfirmedTime != "",
            "Diststore:Masters:ConfirmedTime takes a time such as 2030-01-31T12:00:00Z."
        );
        Values = new OrderedDictionary<string, string>
        {
            ["Masters:MinInSync"] = $"{MinInSync}",
            ["Masters:AllowOneDisk"] = AllowsOneDisk ? "true" : "false",
            ["Masters:ConfirmedTime"] = ConfirmedTime is { } time ? Rfc3339.Format(time) : "",
            ["Masters:RestartGrace"] = $"{RestartGrace}",
            ["Masters:TombstoneRetention"] = $"{TombstoneRetention}",
            ["Masters:IdempotencyRetention"] = $"{IdempotencyRetention}",
            ["Data:MaxBytes"] = $"{_data.MaxBytes}",
            ["Redis:EvictableDatabases"] = string.Join(',', EvictableDatabases),
            ["Redis:AllowFlush"] = AllowsFlush ? "true" : "false",
            ["Redis:Scripts"] = AllowsScripts ? "true" : "false",
            ["History:Prefixes"] = string.Join(',', HistoryKeys.Prefixes),
        };
    }

    /// <summary>The defaults. The keys of its <see cref="Values"/> name all cluster-wide settings.</summary>
    public static ClusterSettings Default { get; } = new([]);

    /// <summary>Each setting by its name. Equal values have equal texts.</summary>
    public IReadOnlyDictionary<string, string> Values { get; }

    /// <inheritdoc/>
    public int MinInSync => _masters.MinInSync;

    /// <inheritdoc/>
    public bool AllowsOneDisk => _masters.AllowOneDisk;

    /// <inheritdoc/>
    public DateTimeOffset? ConfirmedTime { get; }

    /// <inheritdoc/>
    public TimeSpan RestartGrace => _masters.RestartGrace.Value;

    /// <inheritdoc/>
    public TimeSpan TombstoneRetention => _masters.TombstoneRetention.Value;

    /// <inheritdoc/>
    public TimeSpan IdempotencyRetention => _masters.IdempotencyRetention.Value;

    /// <inheritdoc/>
    public long DataMaxBytes => _data.MaxBytes.Bytes;

    /// <inheritdoc/>
    public IReadOnlyList<int> EvictableDatabases { get; }

    /// <inheritdoc/>
    public PrefixSet HistoryKeys { get; }

    /// <inheritdoc cref="RedisOptions.AllowFlush"/>
    public bool AllowsFlush => _redis.AllowFlush;

    /// <inheritdoc cref="RedisOptions.Scripts"/>
    public bool AllowsScripts => _redis.Scripts;

    /// <summary>Parses the settings of a configuration. Ignores those that only a newer release knows.</summary>
    public static ClusterSettings Of(ClusterConfiguration configuration) =>
        new(configuration.Settings.Where(static setting => Default.Values.ContainsKey(setting.Key)));

    /// <summary>Returns a setting with its name and its value in the form of <see cref="Values"/>.</summary>
    /// <exception cref="ConfigurationException">The setting is not cluster-wide, or its value is invalid.</exception>
    public static KeyValuePair<string, string> Normalize(string name, string value)
    {
        IEnumerable<string> names = Default.Values.Keys;
        if (names.FirstOrDefault(other => other.Equals(name, StringComparison.OrdinalIgnoreCase)) is not { } known)
        {
            throw new ConfigurationException(
                $"The cluster keeps only the settings {string.Join(", ", names)}. "
                    + "All others are in the settings file of each machine."
            );
        }

        if (known == "History:Prefixes" && TypedPrefixes.FindProblem(value) is { } problem)
        {
            throw new ConfigurationException($"Diststore:{known} is invalid. {problem}");
        }

        ClusterSettings parsed = value.Trim() == "default" ? Default : new ClusterSettings([new(known, value)]);
        return new(known, parsed.Values[known]);
    }

    private static int ParseDatabase(string text)
    {
        if (
            !int.TryParse(text, CultureInfo.InvariantCulture, out int number)
            || number is < 1 or >= DatabasePrefixes.Count
        )
        {
            throw new ConfigurationException("Diststore:Redis:EvictableDatabases takes numbers from 1 to 15.");
        }

        return number;
    }
}
