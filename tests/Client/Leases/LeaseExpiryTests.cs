using System.Text.RegularExpressions;
using Diststore.Client.Tests.Cli;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Leases;

/// <summary>The expiry of a lease's key on a real node, and the README's requests for other languages.</summary>
public sealed partial class LeaseExpiryTests : IAsyncLifetime
{
    private const string Key = "locks/report";
    private static readonly TimeSpan Term = TimeSpan.FromMinutes(10);

    private readonly TestTime _nodeTime = new() { Runs = true, HasSystemTimers = true };
    private DiststoreTestNode _node = null!;

    public async ValueTask InitializeAsync() => _node = await DiststoreTestNode.StartAsync(_nodeTime);

    public async ValueTask DisposeAsync() => await _node.DisposeAsync();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_new_client_gets_the_lease_of_a_dead_holder_at_its_first_attempt(bool wasRenewed)
    {
        var holderTime = new TestTime();
        var options = new DiststoreClientOptions { TimeProvider = holderTime };
        options.AddAddresses($"{_node.Address}");
        DiststoreLease dead;
        using (var holder = new DiststoreClient(options))
        {
            dead = await holder.AcquireLeaseAsync(Key, Term);
            if (wasRenewed)
            {
                EntryVersion? first = await VersionAsync(holder);
                _nodeTime.JumpWall(Term / 3);
                await holderTime.FireAsync(Term / 3);
                await Eventually.TrueAsync(async () => await VersionAsync(holder) != first);
            }
        }

        _nodeTime.JumpWall(Term - TimeSpan.FromMinutes(2));
        Assert.Null(await TryOnceAsync());

        _nodeTime.JumpWall(TimeSpan.FromMinutes(2) + TimeSpan.FromSeconds(11));
        Assert.True(await TryOnceAsync() > dead.FencingToken);

        static async Task<EntryVersion?> VersionAsync(DiststoreClient client) =>
            (await client.GetAsync(Key, ReadOptions.Strong))!.Version;
    }

    [Fact]
    public async Task The_requests_of_the_readme_share_a_lease_with_the_client()
    {
        Needs.Linux("bash");
        Assert.SkipWhen(Programs.Find("curl") is null, "curl is not installed");
        string readme = await File.ReadAllTextAsync(Path.Combine(Repository.Root, "src/Client/README.md"));
        string[] blocks = [.. Blocks().Matches(readme).Select(static block => block.Groups[1].Value)];
        (string acquire, string renew, string release) = (blocks[0], blocks[1], blocks[2]);

        using (DiststoreClient client = _node.CreateClient())
        {
            await using DiststoreLease held = await client.AcquireLeaseAsync(Key, Term);
            Assert.Contains("412", (await RunAsync(acquire)).Error);
        }

        Assert.Equal(0, (await RunAsync(acquire + renew + renew + release)).Code);
        Assert.NotNull(await TryOnceAsync());

        Assert.Equal(0, (await RunAsync(acquire + renew)).Code);
        Assert.Null(await TryOnceAsync());
        _nodeTime.JumpWall(TimeSpan.FromMinutes(2));
        Assert.NotNull(await TryOnceAsync());

        Task<CliRun> RunAsync(string lines) =>
            Shell.RunAsync(
                "bash",
                ["--norc", "-ec", lines.Replace("http://127.0.0.1:8181/", $"{_node.Address}")],
                folder: null,
                ("no_proxy", "*")
            );
    }

    [GeneratedRegex(@"```sh\n(# (?:Acquire|Renew|Release).*?)```", RegexOptions.Singleline)]
    private static partial Regex Blocks();

    // Acts like a program that starts, tries once, and exits. Returns the fencing token, or null.
    private async Task<FencingToken?> TryOnceAsync()
    {
        using DiststoreClient client = _node.CreateClient();
        await using DiststoreLease? lease = await client.TryAcquireLeaseAsync(Key, Term);
        return lease?.FencingToken;
    }
}
