namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// The test classes that need the whole machine, because they expect answers in time or fill all cores. Of the other
/// classes, two run at once: see <c>xunit.runner.json</c>.
/// </summary>
[CollectionDefinition(nameof(Alone), DisableParallelization = true)]
public sealed class Alone;
