using System.Text.RegularExpressions;
using Diststore.RedisApi.Handlers;

namespace Diststore.Server.Tests.RedisApi;

public sealed partial class DocumentationTests
{
    [Fact]
    public void The_documentation_lists_every_command_and_no_other()
    {
        string text = File.ReadAllText(Path.Combine(AppContext.BaseDirectory, "redis.md"));
        string section = text.Split("\n## ")
            .Single(static part => part.StartsWith("Commands", StringComparison.Ordinal));

        Assert.Equal(
            SessionCommands.Table.All.Select(static command => command.Name.ToUpperInvariant()).Order(),
            Name().Matches(section).Select(static match => match.Groups[1].Value).Order()
        );
    }

    [GeneratedRegex("`([A-Z_]+)`")]
    private static partial Regex Name();
}
