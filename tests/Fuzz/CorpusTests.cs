namespace Diststore.Fuzz;

/// <summary>
/// Runs every target with the inputs in <c>Corpus</c>. Inputs that once broke a property are among them.
/// </summary>
public sealed class CorpusTests
{
    private static readonly string Corpus = Path.Combine(AppContext.BaseDirectory, "Corpus");

    public static TheoryData<string> Targets => new(FuzzTarget.All.Select(static target => target.Name));

    [Theory]
    [MemberData(nameof(Targets))]
    public void All_inputs_keep_the_properties(string name)
    {
        FuzzTarget target = FuzzTarget.All.Single(target => target.Name == name);
        var failures = new List<string>();
        var results = new HashSet<bool>();
        foreach (string file in Directory.EnumerateFiles(Path.Combine(Corpus, name)))
        {
            try
            {
                results.Add(target.Run(File.ReadAllBytes(file)));
            }
            catch (Exception exception)
            {
                failures.Add($"{Path.GetFileName(file)}: {exception}");
            }
        }

        Assert.True(failures.Count == 0, string.Join('\n', failures));

        // Otherwise the inputs would no longer reach the end of the parser.
        Assert.Equal([false, true], results.Order());
    }

    [Fact]
    public void Each_folder_of_inputs_has_a_target() =>
        Assert.Equal(
            FuzzTarget.All.Select(static target => target.Name).Order(),
            Directory.EnumerateDirectories(Corpus).Select(Path.GetFileName).Order()
        );

    [Fact]
    public void Memory_beyond_the_length_of_the_input_breaks_a_property()
    {
        var target = new FuzzTarget("greedy", static _ => new byte[64 << 20].Length == 0);
        Assert.Contains("took", Assert.ThrowsAny<Exception>(() => target.Run([1])).Message, StringComparison.Ordinal);
    }
}
