using Diststore.Cli.Invocation;
using Diststore.Cli.Redis;

namespace Diststore.Client.Tests.Cli;

/// <summary>The command line of an import from Redis.</summary>
public sealed class RedisAddressTests
{
    [Theory]
    [InlineData("redis://a", "a:6379", false, null, null)]
    [InlineData("rediss://a:1/", "a:1", true, null, null)]
    [InlineData("redis://secret@[::1]:2", "[::1]:2", false, null, "secret")]
    [InlineData("redis://:x%2Fy@a", "a:6379", false, null, "x/y")]
    [InlineData("redis://ann:1/2+3@4:5=@a", "a:6379", false, "ann", "1/2+3@4:5=")]
    public void An_address_is_parsed(string url, string shown, bool usesTls, string? user, string? password)
    {
        RedisAddress address = RedisAddress.Parse(url, "source");
        Assert.Equal((shown, usesTls, user, password), ($"{address}", address.UsesTls, address.User, address.Password));
    }

    [Theory]
    [InlineData("redis://:secret@a", "needs --to")]
    [InlineData("file --replace", "needs --to")]
    [InlineData("--to redis://:secret@a", "address of the source is invalid")]
    [InlineData("redis://a --to http://:secret@b", "address of the target is invalid")]
    [InlineData("redis://a --to redis://ann:secret", "address of the target is invalid")]
    [InlineData("redis://a?password=secret --to redis://b", "address of the source is invalid")]
    [InlineData("redis://:secret@a/3 --to redis://b", "remove the /NUMBER")]
    [InlineData("redis://a redis://:secret@b", "'redis://***@b'")]
    [InlineData("redis://a --too=redis://:secret@b", "'--too=redis://***@b'")]
    public async Task A_wrong_command_line_is_explained_without_its_password(string arguments, string expected)
    {
        CliRun run = await new Surroundings().RunAsync(["import", .. arguments.Split(' ')]);
        Assert.Equal(ExitCode.Usage, run.Code);
        Assert.Contains(expected, run.Error, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", run.Error, StringComparison.Ordinal);
    }
}
