using System.Globalization;

namespace Diststore.Simulation;

/// <summary>
/// Proves that the simulation detects protocol bugs. Each patch in <c>Mutations/</c> breaks one rule in a copy of the
/// source, and some seed must detect it within eight minutes. The seed in <c>seeds.txt</c> runs first.
/// <c>DISTSTORE_BUG_SEEDS=N</c> sets the number of seeds (8000). <c>DISTSTORE_RECORD_SEEDS=1</c> updates
/// <c>seeds.txt</c>; use it after a change of the protocol.
/// </summary>
[Trait("Part", "mutations")]
public sealed class MutationTests(PatchedCopy copy, ITestOutputHelper output) : IClassFixture<PatchedCopy>
{
    private static readonly TimeSpan TimeLimit = TimeSpan.FromMinutes(8);

    public static TheoryData<string> Bugs =>
        [.. PatchedCopy.Patches.Select(static patch => Path.GetFileNameWithoutExtension(patch))];

    [Theory, Trait("Category", "nightly")]
    [MemberData(nameof(Bugs))]
    public void Some_seed_detects(string name)
    {
        int seeds = int.Parse(
            Environment.GetEnvironmentVariable("DISTSTORE_BUG_SEEDS") ?? "8000",
            CultureInfo.InvariantCulture
        );
        (int Seed, string Message)? found = copy.Search(name, ReadSeeds().GetValueOrDefault(name), seeds, TimeLimit);
        Assert.True(
            found is not null,
            $"no seed detected {name} within {seeds} seeds and {TimeLimit.TotalMinutes} minutes"
        );
        output.WriteLine($"{found.Value.Seed}: {found.Value.Message}");
        if (Environment.GetEnvironmentVariable("DISTSTORE_RECORD_SEEDS") == "1")
        {
            Dictionary<string, int> known = ReadSeeds();
            known[name] = found.Value.Seed;
            File.WriteAllLines(
                PatchedCopy.SeedsFile,
                known.Select(static pair => $"{pair.Key} {pair.Value}").Order(StringComparer.Ordinal)
            );
        }
    }

    private static Dictionary<string, int> ReadSeeds() =>
        File.ReadLines(PatchedCopy.SeedsFile)
            .Select(static line => line.Split(' '))
            .ToDictionary(static words => words[0], static words => int.Parse(words[1], CultureInfo.InvariantCulture));
}
