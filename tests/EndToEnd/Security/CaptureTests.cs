using System.Security.Cryptography;
using System.Text;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>The traffic between nodes that have a cluster key, and no other setting about security.</summary>
public sealed class CaptureTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    /// <inheritdoc/>
    public void Dispose() => _directory.Dispose();

    [Fact, Trait("Category", "long")]
    public async Task With_a_key_alone_connections_and_datagrams_show_no_entry_and_clocks_do_not_matter()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        Needs.NothingMissing(FakeClock.Missing);
        Assert.SkipWhen(Programs.Find("tcpdump") is null, "tcpdump is not installed (Debian: apt-get install tcpdump)");
        using NetworkNamespace network = NetworkNamespace.Create();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Network = network,
                Prefix = static name => name == "node-03" ? FakeClock.OffByHours(-5 * 365 * 24) : [],
            }
        );
        string capture = Path.Combine(_directory.Path, "capture");
        string betweenNodes = $"not port {new Uri(cluster[1].Http.Url).Port}";
        using ChildProcess tcpdump = ChildProcess.Start(
            _directory.Path,
            "tcpdump",
            network.Wrap(["tcpdump", "-i", "lo", "-U", "-Z", "root", "-B", "65536", "-w", capture, betweenNodes])
        );
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    tcpdump.Output.Contains("listening on", StringComparison.Ordinal) ? null : "it does not listen yet"
                ),
            Eventually.Timeout,
            () => tcpdump.Tail()
        );

        // Each node forwards a write or gets it from the primary, and the third one fills its local cache.
        string key = RandomNumberGenerator.GetHexString(40),
            value = RandomNumberGenerator.GetHexString(40);
        await cluster[1].Http.PutUntilDoneAsync("first", "value", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        foreach (SiloProcess writer in cluster.Nodes)
        {
            await writer.Http.PutUntilDoneAsync(key + writer.Name, value, cluster.Tails);
            foreach (SiloProcess reader in cluster.Nodes)
            {
                Assert.Equal(
                    value,
                    (
                        await HttpCalls.UntilKnownAsync(
                            () => reader.Http.ReadStrongAsync(key + writer.Name),
                            cluster.Tails
                        )
                    ).Text
                );
            }
        }

        // This text goes to a port of the nodes without TLS. When it is in the file, all earlier packets are too.
        string open = RandomNumberGenerator.GetHexString(40);
        await ChildProcess.RunAsync(
            _directory.Path,
            network.Wrap(["curl", "-s", "--noproxy", "*", $"http://{cluster[1].Address}:{cluster.SiloPort}/{open}"])
        );
        string seen = await Eventually.GetAsync<string>(
            async () =>
                Encoding.Latin1.GetString(await File.ReadAllBytesAsync(capture)) is var text
                && text.Contains(open, StringComparison.Ordinal)
                    ? (text, null)
                    : (null, "not captured yet"),
            Eventually.Timeout
        );
        Assert.DoesNotContain(key, seen, StringComparison.Ordinal);
        Assert.DoesNotContain(value, seen, StringComparison.Ordinal);
    }
}
