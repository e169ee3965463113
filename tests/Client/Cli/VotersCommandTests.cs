namespace Diststore.Client.Tests.Cli;

/// <summary><c>diststore voters</c> passes the request to the daemon, which has the cluster key.</summary>
public sealed class VotersCommandTests
{
    [Fact]
    public async Task The_request_goes_to_the_daemon_and_the_voters_are_shown()
    {
        using var daemon = new FakeDaemon();
        CliRun shown = await daemon.Around().RunAsync("voters", "-o", "table");
        Assert.Equal((0, "a:1  voter  answers\nb:1  none  does not answer\n"), (shown.Code, shown.Output));
        Assert.StartsWith(
            "{\"voters\":",
            (await daemon.Around().RunAsync("voters", "replace", "a:1", "c:1", "-o", "json")).Output,
            StringComparison.Ordinal
        );
        Assert.Equal(["--voters show", "--voters replace a:1 c:1"], daemon.Asked);

        daemon.LoseVoter();
        Assert.Equal(1, (await daemon.Around().RunAsync("voters")).Code);

        daemon.Refuse();
        CliRun refused = await daemon.Around().RunAsync("voters", "remove", "c:1");
        Assert.Equal(
            (5, "diststore: There would be 2 voters: a:1, b:1. There must be 1, 3 or 5\n"),
            (refused.Code, refused.Error)
        );
    }

    [Fact]
    public async Task The_release_of_a_permit_goes_to_the_daemon()
    {
        using var daemon = new FakeDaemon();
        Assert.Equal(0, (await daemon.Around().RunAsync("release-permit", "b")).Code);
        Assert.Equal(["--release-permit b"], daemon.Asked);
    }
}
