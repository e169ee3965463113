using System.Net;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>Three voters in this process, with real connections and folders.</summary>
internal sealed class VoterGroup : IAsyncDisposable
{
    private const string Key = "a-key-for-these-tests";

    // macOS has no 127.0.0.2.
    private static readonly IPAddress[] Addresses = OperatingSystem.IsMacOS()
        ? [IPAddress.Loopback]
        : [IPAddress.Loopback, IPAddress.Parse("127.0.0.2")];

    // A write to a busy disk can take longer than voters wait for each other.
    private readonly TempDirectory _folder = new(inMemory: true);
    private readonly int[] _ports = Ports.Free(3, Addresses);
    private readonly VoterProcess?[] _voters = new VoterProcess?[3];
    private readonly string? _key;

    private VoterGroup(string? key) => _key = key;

    /// <summary>The address at which voters listen that start from now on.</summary>
    public string Address { get; set; } = "127.0.0.1";

    /// <summary>The host in their lists: the address or a name.</summary>
    public string Host { get; set; } = "127.0.0.1";

    /// <summary>The settings of a node that has one of the voters.</summary>
    public SiloSettings SettingsOf(int number) =>
        new()
        {
            Node = { Name = $"node-{number}", Address = Address },
            Cluster = { Join = [.. _ports.Select(port => $"{Host}:{port}")], Port = _ports[number] },
            Data = { Path = Path.Combine(_folder.Path, $"{number}") },
            Security = { ClusterKey = _key },
        };

    /// <summary>The register, through one of the voters.</summary>
    public MetadataClient Register(int number = 0) => _voters[number]!.Metadata;

    /// <summary>What a node with one of the voters uses. The group disposes it.</summary>
    public Clustering ClusteringOf(int number) =>
        new VotersCluster(_voters[number]!, SettingsOf(number), NullLoggerFactory.Instance, EventRecorder.None);

    /// <summary>Who answers, as one of the voters sees it.</summary>
    public VoterReport ReportOf(int number) => _voters[number]!.Report;

    /// <summary>Starts the voters. All of them answer when the task completes.</summary>
    public static async Task<VoterGroup> StartAsync(bool hasKey = true, string host = "127.0.0.1")
    {
        var group = new VoterGroup(hasKey ? Key : null) { Host = host };
        await Task.WhenAll(Enumerable.Range(0, group._voters.Length).Select(number => group.StartAsync(number)));
        return group;
    }

    /// <summary>Starts a voter, and waits until it has its place if it <paramref name="joins"/>.</summary>
    public async Task StartAsync(int number, bool joins = true)
    {
        SiloSettings settings = SettingsOf(number);
        _voters[number] = await VoterProcess.StartAsync(settings.Voter, settings, NullLoggerFactory.Instance);
        Task joining = _voters[number]!.JoinAsync(static _ => { }, CancellationToken.None);
        if (joins)
        {
            await joining.WaitAsync(TimeSpan.FromMinutes(1));
        }
    }

    /// <summary>Starts a stopped voter with another list or key. Throws the first reason for which it waits.</summary>
    public async Task JoinAsync(int number, string[] join, string? key = Key)
    {
        SiloSettings settings = SettingsOf(number);
        settings.Cluster.Join = [.. join];
        settings.Security.ClusterKey = key;
        await using VoterProcess voter = await VoterProcess.StartAsync(
            settings.Voter,
            settings,
            NullLoggerFactory.Instance
        );
        await voter.JoinAsync(static reason => throw new MetadataUnavailableException(reason), CancellationToken.None);
    }

    /// <summary>Stops a voter, and deletes its folder if it <paramref name="losesDisk"/>.</summary>
    public async Task StopAsync(int number, bool losesDisk = false)
    {
        await _voters[number]!.DisposeAsync();
        _voters[number] = null;
        if (losesDisk)
        {
            Directory.Delete(SettingsOf(number).VoterPath, recursive: true);
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (VoterProcess voter in _voters.OfType<VoterProcess>())
        {
            await voter.DisposeAsync();
        }

        _folder.Dispose();
    }
}
