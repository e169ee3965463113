using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>Ordinary shell scripts under the real <c>lock</c> and <c>watch</c>. <c>flock</c> is the control.</summary>
[Trait("Category", "long")]
public sealed class ScriptTests : IAsyncLifetime
{
    // await_ waits for a condition. runs is false for a zombie, which has no file descriptors.
    private const string Functions = """
        await_() { for _ in $(seq 1200); do eval "$1" && return; sleep 0.05; done; echo "never: $1"; return 1; }
        runs() { [ -e "/proc/$(cat "$1")/fd/1" ]; }
        """;

    private TempDirectory Folder { get; } = new();

    private DiststoreTestNode Node { get; set; } = null!;

    public async ValueTask InitializeAsync() => Node = await DiststoreTestNode.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await Node.DisposeAsync();
        Folder.Dispose();
    }

    [Theory]
    [InlineData("env 'ConnectionStrings__shop-db=a b' $WRAP printenv ConnectionStrings__shop-db")]
    [InlineData("$WRAP grep -E '^Sig(Ign|Blk)' /proc/self/status")]
    [InlineData("(trap '' HUP INT USR1; $WRAP grep -E '^Sig(Ign|Blk)' /proc/self/status)")]
    [InlineData("$WRAP sh -c 'while :; do echo x; done | head -1'")]
    [InlineData("echo in | $WRAP sh -c 'cat; cat <&3; ls /proc/$$/fd; echo error >&2' 3< <(echo three) 2>&1")]
    [InlineData("echo 'echo local' >uname; chmod +x uname; $WRAP uname; $WRAP ./uname; PATH=:$PATH $WRAP uname")]
    [InlineData("$WRAP sh -c 'seq 4 | xargs -P 4 -n 1 true; kill -KILL $$'; echo $?")]
    [InlineData("$WRAP bash -c 'exec > >(sleep 0.3; cat >dump); echo whole'; await_ '[ -s dump ]'; cat dump; rm dump")]
    [InlineData(
        "$WRAP sh -c 'nohup sh -c \"sleep 0.3; echo sent >mail\" >/dev/null 2>&1 &'; await_ '[ -s mail ]'; rm mail"
    )]
    public async Task A_script_under_a_lock_does_what_it_does_under_flock(string script)
    {
        string control = await RunAsync($"WRAP='flock -o lockfile'; {script}");

        Assert.DoesNotContain("never", control);
        Assert.Equal(control, await RunAsync($"WRAP='diststore lock job --'; {script}"));
    }

    [Theory]
    [InlineData("diststore delete job >/dev/null", 69)]
    [InlineData("kill -TERM $!", 143)]
    [InlineData("kill -KILL $!", 137)]
    [InlineData("kill -KILL -- -$!", 137)]
    public async Task A_job_in_another_process_group_ends_with_its_lock(string end, int code) =>
        Assert.Equal(
            $"{code}\n",
            await RunAsync(
                $$"""
                set -m
                diststore lock job --term 9s -- sh -c 'timeout 100 sh -c "echo \$\$ >job; exec sleep 100"; true' &
                await_ '[ -s job ]'
                {{end}}
                wait $!; echo $?
                await_ '! runs job'
                """
            )
        );

    // The job kills the program at once, often before that has told its guard the id of the job.
    [Fact]
    public async Task A_job_ends_with_a_program_that_is_killed_while_it_starts_the_job() =>
        Assert.Equal(
            "8\n",
            await RunAsync(
                """
                for job in $(seq 8); do
                  diststore lock $job -- sh -c 'echo $$ >$0; kill -KILL $PPID; exec sleep 100 >/dev/null' $job
                  await_ "! runs $job" || break
                done
                ls [1-8] | wc -l
                """
            )
        );

    [Theory]
    [InlineData("TERM")]
    [InlineData("INT")]
    public async Task A_worker_gets_its_time_under_the_lock(string signal) =>
        Assert.Equal(
            "75\nfinished\n1\n",
            await RunAsync(
                $$"""
                set -m
                echo 'trap "touch ending; until [ -e go ]; do sleep 0.05; done; echo finished; exit" TERM; touch began; sleep 100 & wait' >worker
                diststore lock job -- sh -c 'echo $$ >shell; sh worker & wait' &
                await_ '[ -e began ]'
                kill -{{signal}} $!
                await_ '[ -e ending ] && ! runs shell'
                diststore lock job --no-wait -- true; echo $?
                touch go; wait
                diststore get --strong job; echo $?
                """
            )
        );

    [Fact]
    public async Task A_variable_that_cannot_be_passed_on_unchanged_is_named() =>
        Assert.StartsWith(
            "diststore: the variable LATIN is not",
            await RunAsync(@"LATIN=$'caf\xe9' diststore lock job -- true 2>&1")
        );

    [Theory]
    [InlineData("lock job", "USR1")]
    [InlineData("lock job", "HUP")]
    [InlineData("watch", "USR1")]
    public async Task Only_the_first_process_gets_a_signal_of_its_own(string command, string signal) =>
        Assert.Equal(
            "the worker runs\n",
            await RunAsync(
                $$"""
                diststore {{command}} -- sh -c 'trap "touch got" {{signal}}; sleep 100 & echo $! >worker; wait; wait' &
                echo $! >wrapper
                await_ '[ -s worker ]'
                kill -{{signal}} $!
                await_ '[ -e got ]'
                runs worker && runs wrapper && echo the worker runs
                kill $(cat worker) $!; wait
                """
            )
        );

    [Fact]
    public async Task A_short_job_runs_once_while_its_lock_is_held_and_again_afterwards() =>
        Assert.Equal(
            "ran\n75\nran again\n127\n126\n",
            await RunAsync(
                """
                diststore lock long --no-wait --hold 1h -- echo ran
                diststore lock long --no-wait --hold 1h -- echo ran; echo $?
                diststore lock short --hold 1s -- true
                diststore lock short --no-wait -- true || diststore lock short -- true
                diststore lock short --no-wait -- echo ran again
                diststore lock short --hold 1h -- ./missing; echo $?
                touch plain; diststore lock short --no-wait -- ./plain; echo $?
                """
            )
        );

    [Fact]
    public async Task A_watch_repeats_a_failed_run_and_lets_the_last_one_finish() =>
        Assert.Equal(
            "0\nfirst half\nsecond half\n",
            await RunAsync(
                """
                diststore watch --prefix c/ -- sh -c 'mkdir failed && exit 1; echo first half >file; sleep 1; echo second half >>file' &
                await_ '[ -s file ]'
                kill -TERM $!; wait $!; echo $?
                cat file
                """
            )
        );

    [Fact]
    public async Task A_watch_goes_on_beside_a_server_that_holds_its_unread_input() =>
        Assert.Equal(
            "",
            await RunAsync(
                """
                head -c 100000 /dev/zero | tr '\0' x | diststore put c/long >/dev/null
                diststore watch --prefix c/ -- bash -c 'sleep 100 <&0 >/dev/null & echo $! >>servers' &
                await_ '[ -s servers ]'
                diststore put c/a 1 >/dev/null
                await_ '[ $(wc -l <servers) = 2 ]'
                kill $!; wait; kill $(cat servers) || echo the servers have ended
                """
            )
        );

    private async Task<string> RunAsync(string script) =>
        (
            await Shell.RunAsync(
                "bash",
                ["--norc", "-c", $"exec 2>>errors\n{Functions}\n{script}"],
                Folder.Path,
                ("DISTSTORE_URL", $"{Node.Address}"),
                ("PATH", $"{Repository.ProgramFolder}:/usr/bin:/bin")
            )
        ).Output;
}
