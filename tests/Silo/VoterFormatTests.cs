using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>
/// Reads the examples in <c>VoterFiles</c>, so that the voters' JSON does not change by accident. The examples give
/// every property another value than its default.
/// </summary>
public sealed class VoterFormatTests
{
    [Fact]
    public async Task A_stored_state_is_read_and_written_again_byte_for_byte()
    {
        using var path = new TempDirectory();
        File.Copy(Example("format-4.txt"), path["voter.0"]);
        using (VoterFolder folder = VoterFolder.Open(path.Path))
        {
            VoterState state = folder.Saved!;
            Assert.Equal((7, 5, 4), (state.WriteCount, state.Promised.Number, state.Accepted.Number));
            await folder.SaveAsync(state);
        }

        Assert.Equal(File.ReadAllText(path["voter.0"]), File.ReadAllText(path["voter.1"]));
    }

    [Fact]
    public async Task A_copy_of_hard_links_keeps_its_state_and_opens_while_the_voter_goes_on()
    {
        Needs.Linux("cp and the number of a file's links");
        using TempDirectory path = FrozenFiles.Copy("voter", FrozenFiles.ThirdRelease);
        using var copy = new TempDirectory();
        Programs.Run("cp", "-al", path.Path, copy["voter"]);

        using VoterFolder folder = VoterFolder.Open(path.Path);
        await folder.SaveAsync(folder.Saved! with { WriteCount = 10 });

        using VoterFolder copied = VoterFolder.Open(copy["voter"]);
        Assert.Equal(9, copied.Saved!.WriteCount);
    }

    [Theory]
    [InlineData(0, "stop all nodes, delete the folder voter")] // has no number
    [InlineData(99, "Run the newer version that wrote it[.]?$")]
    public async Task A_folder_of_another_format_is_refused_with_advice_and_stays_as_it_is(int format, string advice)
    {
        using var data = new TempDirectory();
        var settings = new SiloSettings
        {
            Node = { Address = "127.0.0.1" },
            Cluster = { Join = ["127.0.0.1"] },
            Data = { Path = data.Path },
        };
        string example = Example($"format-{format}.txt");
        string file = Path.Combine(Directory.CreateDirectory(settings.VoterPath).FullName, "voter.0");
        File.Copy(example, file);

        var refusal = await Assert.ThrowsAsync<ConfigurationException>(() =>
            VoterProcess.StartAsync(settings.Voter, settings, NullLoggerFactory.Instance)
        );
        Assert.Contains(settings.VoterPath, refusal.Message, StringComparison.Ordinal);
        Assert.Matches($"has format {format}, .* {advice}", refusal.Message);
        Assert.Equal(File.ReadAllText(example), File.ReadAllText(file));
    }

    [Theory]
    [InlineData(typeof(VoterCall))]
    [InlineData(typeof(VoterInfo))]
    [InlineData(typeof(VoterReply))]
    [InlineData(typeof(ProposalReply))]
    [InlineData(typeof(IAmAliveTable))]
    [InlineData(typeof(MembershipDocument))]
    public void A_stored_message_keeps_all_its_properties(Type type)
    {
        foreach (string stored in File.ReadLines(Example($"{type.Name}.jsonl")))
        {
            object? message = JsonSerializer.Deserialize(stored, type, VoterJson.Default);
            string written = JsonSerializer.Serialize(message, type, VoterJson.Default);
            Assert.True(JsonNode.DeepEquals(JsonNode.Parse(stored), JsonNode.Parse(written)), written);
        }
    }

    /// <summary>If you rename a property of the view, give it a <c>JsonPropertyName</c> with its former name.</summary>
    [Fact]
    public Task A_stored_view_is_read_whole() =>
        AssertExampleViewAsync(File.ReadAllBytes(Example("view.json")), hasWitness: true);

    [Theory]
    [MemberData(nameof(FrozenFiles.All), MemberType = typeof(FrozenFiles))]
    public async Task The_frozen_folder_is_read_whole_and_written_on(string release)
    {
        if (FrozenFiles.IsRecording && release == FrozenFiles.Release)
        {
            await RecordFolderAsync(FrozenFiles.PathOf("voter"));
        }

        using TempDirectory copy = FrozenFiles.Copy("voter", release);
        using (VoterFolder folder = VoterFolder.Open(copy.Path))
        {
            VoterState state = folder.Saved!;
            Assert.False(folder.WasDamaged);
            Assert.Equal((9, 5, 4), (state.WriteCount, state.Promised.Number, state.Accepted.Number));
            AssertNothingIsLost(
                File.ReadLines(FrozenFiles.PathOf("voter/voter.0", release)).ElementAt(1),
                typeof(VoterState)
            );
            AssertNothingIsLost(Encoding.UTF8.GetString(state.Value!.Membership.Content), typeof(MembershipDocument));
            bool hasWitness = release is not (FrozenFiles.FirstCandidate or FrozenFiles.FirstRelease);
            await AssertExampleViewAsync(state.Value.View.Content, hasWitness);
            if (release != FrozenFiles.FirstCandidate)
            {
                Assert.All(Enum.GetValues<DocumentKind>(), kind => Assert.NotEmpty(state.Value.Get(kind).Content));
                Frozen.ConfigurationTests.AssertIsSample(
                    ConfigurationRules.FromJson(state.Value.Configuration!.Content),
                    release
                );
            }

            await folder.SaveAsync(state with { WriteCount = 10 });
        }

        using VoterFolder reopened = VoterFolder.Open(copy.Path);
        Assert.Equal((10, false), (reopened.Saved!.WriteCount, reopened.WasDamaged));
    }

    /// <summary>Otherwise that voter would seem to know no voters, and no write count.</summary>
    [Fact]
    public void A_description_from_a_voter_without_a_format_number_is_no_answer() =>
        Assert.Throws<JsonException>(static () =>
            JsonSerializer.Deserialize("""{"listed":["a:12111"],"writeCount":9}""", VoterJson.Default.VoterInfo)
        );

    // Writes both files, with the examples as their documents.
    private static async Task RecordFolderAsync(string path)
    {
        Directory.CreateDirectory(path);
        File.Copy(Example("format-4.txt"), Path.Combine(path, "voter.0"));
        using VoterFolder folder = VoterFolder.Open(path);
        MetadataValue value = folder.Saved!.Value!;
        value = value with
        {
            Membership = value.Membership with { Content = File.ReadAllBytes(Example("MembershipDocument.jsonl")) },
            View = value.View with { Content = File.ReadAllBytes(Example("view.json")) },
            Configuration = value.View with { Content = Frozen.ConfigurationTests.Sample.ToJson() },
            RestartPermit = value.View with { Content = "a"u8.ToArray() },
        };
        await folder.SaveAsync(folder.Saved with { WriteCount = 8, Value = value });
        await folder.SaveAsync(folder.Saved with { WriteCount = 9 });
    }

    // Reads JSON and writes it again. A later release may add properties, and writes its own format.
    private static void AssertNothingIsLost(string stored, Type type)
    {
        object? read = JsonSerializer.Deserialize(stored, type, VoterJson.Default);
        JsonNode? written = JsonSerializer.SerializeToNode(read, type, VoterJson.Default);
        JsonObject expected = JsonNode.Parse(stored)!.AsObject();
        expected.Remove("format");
        Assert.Empty(ValuesOf(expected).Except(ValuesOf(written)));

        static IEnumerable<string> ValuesOf(JsonNode? node) =>
            node switch
            {
                JsonObject properties => properties.SelectMany(static property => ValuesOf(property.Value)),
                JsonArray items => items.SelectMany(ValuesOf),
                null => [],
                _ => [$"{node.GetPath()} = {node}"],
            };
    }

    private static async Task AssertExampleViewAsync(byte[] content, bool hasWitness)
    {
        MetadataClient metadata = new StandaloneVoter(NullLoggerFactory.Instance).Metadata;
        Guid tag = (await metadata.GetAsync()).View.Tag;
        await metadata.ChangeAsync(new DocumentChange(Guid.NewGuid(), DocumentKind.View, tag, content));

        StoredView stored = await new MetadataViewStorage(metadata, TimeProvider.System).ReadAsync();
        TimeSpan minute = TimeSpan.FromMinutes(1);
        var witness = new Witness(new("c", Id(9), Id(10)), new("b", Id(4), Id(5)), LogId: 5, IsRecovering: true);
        var expected = new MasterView(
            Epoch: 7,
            Id(1),
            new MasterId("a", Id(2), Id(3)),
            new MasterId("b", Id(4), Id(5)),
            OtherInSync: true,
            IsForced: true,
            IsSplitBrain: true,
            new RestartGrace("c", Id(6), new LogPosition(6, 8), minute),
            new Maintenance(Id(6), minute, new Maintenance(Id(7), minute)),
            Id(8),
            hasWitness ? witness : null
        );
        Assert.Equal(expected, stored.View);
        Assert.Equal(new CommittedLog(Id(1), new LogPosition(7, 9), DateTimeOffset.UnixEpoch), stored.Committed);

        static Guid Id(int number) => new($"{number:D32}");
    }

    private static string Example(string name) => Path.Combine(AppContext.BaseDirectory, "VoterFiles", name);
}
