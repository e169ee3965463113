using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>The guide to configuration, on a cluster of init and join. Its web server has a gateway.</summary>
public sealed class ConfigurationStoryTests : IDisposable
{
    // The ports between nodes are fixed, so these tests have addresses of their own.
    private const string Gateway = "127.3.3.4:8080";
    private const string Join = "diststore join-file --directory a";
    private const string Primary = "diststore cluster | awk '$2 == \"primary\" { printf $1 }'";

    private static readonly string[] Nodes = ["a", "b", "c"];

    private readonly InitMachines _machines = new();

    public void Dispose() => _machines.Dispose();

    [Fact, Trait("Category", "nightly")]
    public async Task The_guide_prints_what_it_shows_although_the_primary_dies_before_the_rollback()
    {
        Assert.SkipWhen(Programs.Find("curl") is null, "curl is not installed");
        await SetUpAsync();
        string page = await File.ReadAllTextAsync(Path.Combine(Programs.Root(), "docs/guides/shared-data.md"));
        string[] parts = page.Replace("127.0.0.1:8181", Gateway, StringComparison.Ordinal).Split("Roll the key back:");
        const string Auth = "AUTH=\"Authorization: Bearer $(cat shop.token)\"";

        await RunAsync("", parts[0]);
        string primary = await _machines.RunAsync("a", Primary);
        _machines[primary].Kill();
        await RunAsync(Auth, parts[1]);

        string list = $"{Auth}; curl -fsS -H \"$AUTH\" '{Gateway}/v1/kv?prefix=config/shop/&values=true'";
        await _machines.RunAsync("web", "sleep 1.5");
        string listing = await _machines.RunAsync("web", list);
        string options = $"--max-stale 1h --url {Gateway} --token-file shop.token";
        string reads = $"diststore get config/shop/Checkout {options}; diststore keys config/shop/ --values {options}";
        string read = await _machines.RunAsync("web", reads);
        foreach (string node in Nodes.Except([primary]))
        {
            _machines[node].Pause();
        }

        string stale = await _machines.RunAsync("web", $"sleep 1.5; {list} -m 5 -H 'Cache-Control: max-stale=3600'");
        Assert.Equal(listing.Split("\"id\"")[0], stale.Split("\"id\"")[0]);
        Assert.Equal(read, await _machines.RunAsync("web", reads));
        Assert.Contains(
            "\"config/shop/Checkout\":\"on\"",
            await _machines.RunAsync(
                "web",
                $"diststore watch --prefix config/shop/ {options} -- sh -c 'cat; kill $PPID'"
            )
        );

        Task RunAsync(string first, string part)
        {
            Transcript shown = Transcript.Read(part);
            Assert.NotEmpty(shown.Shown);
            string commands = $"{InitMachines.ShellOf("a")} {first}\n{shown.Commands}";
            return (shown with { Commands = commands }).RunAndCompareAsync(_machines.Path);
        }
    }

    [Fact, Trait("Category", "nightly")]
    public async Task After_a_kill_of_the_primary_in_a_large_apply_a_repeat_or_a_rollback_gives_one_state()
    {
        await SetUpAsync();
        const string Apply = "diststore apply shop --prefix config/shop/ --yes >/dev/null";
        const string Values = "diststore keys config/shop/ --values | cut -f 2 | sort | uniq -c | xargs";
        await _machines.RunAsync("a", $"mkdir shop; {Fill("one")}; {Apply}");

        // The command itself would wait for the next primary, so it dies too.
        string primary = await _machines.RunAsync("a", Primary);
        await _machines.RunAsync("a", Fill("two"));
        string command =
            $"{InitMachines.ShellOf("a")} exec '{Programs.Launcher(Programs.Cli)}' {Apply["diststore ".Length..]}";
        using (ChildProcess apply = ChildProcess.Start(_machines.Path, "apply", ["bash", "-c", command]))
        {
            const string Read =
                $"curl -s -H \"Authorization: Bearer $(cat a/secrets/admin-token)\" {Gateway}/v1/kv/config/shop/1?consistency=strong";
            await _machines.RunAsync(
                "a",
                $"for _ in $(seq 5000); do [ \"$({Read})\" != two ] || break; done; kill -KILL {_machines[primary].Id} {apply.Id} || true"
            );
        }

        await _machines.RunAsync("a", Apply);
        Assert.Equal("1000 two", (await _machines.RunAsync("a", Values)).Trim());
        await _machines.RunAsync("a", "diststore rollback --prefix config/shop/ --yes >/dev/null");
        Assert.Equal("1000 one", (await _machines.RunAsync("a", Values)).Trim());

        static string Fill(string text) => $"for i in $(seq 1000); do echo {text} >shop/$i; done";
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_guide_to_Consul_prints_what_it_shows_and_nginx_follows_the_keys()
    {
        string? nginx = Array.Find(["/usr/sbin/nginx"], File.Exists);
        Assert.SkipWhen(nginx is null || Programs.Find("jq") is null, "nginx or jq is not installed");
        await SetUpAsync();
        string folder = _machines.Path;
        await File.WriteAllTextAsync(
            Path.Combine(folder, "nginx.conf"),
            """
            pid nginx.pid; events {}
            http {
              access_log off; include shop.conf;
              client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
              server { listen 127.3.3.5:8000; location / { proxy_pass http://shop; } }
              server { listen 127.3.3.21:8000; return 200 a; }
              server { listen 127.3.3.22:8000; return 200 b; }
            }
            """
        );
        string setUp = $$"""
            {{InitMachines.ShellOf("a")}}
            mkdir bin; PATH=$PWD/bin:$PATH
            echo 'exec {{nginx}} -p "{{folder}}" -c nginx.conf -e nginx.log "$@"' >bin/nginx; chmod +x bin/nginx
            echo 'upstream shop { server 127.3.3.23:8000; }' >shop.conf
            nginx -g 'daemon off;' &
            echo '[{"key":"service/shop/a","flags":0,"value":"'$(printf 127.3.3.21:8000 | base64)'"},
              {"key":"service/name","flags":0,"value":"c2hvcA=="}]' >consul.json
            answers() { for _ in $(seq 600); do [ "$(curl -s 127.3.3.5:8000 127.3.3.5:8000)" != $1$1 ] || return 0; sleep 0.1; done; echo never $1; }

            """;
        string page = (await File.ReadAllTextAsync(Path.Combine(Programs.Root(), "docs/guides/move-from-consul.md")))
            .Replace("/etc/nginx/conf.d", folder, StringComparison.Ordinal)
            .Replace("10.0.0.22", "127.3.3.22", StringComparison.Ordinal)
            .Replace("\ndiststore watch", $"\n'{Programs.Launcher(Programs.Cli)}' watch", StringComparison.Ordinal)
            .Replace("sh render.sh &\n", "sh render.sh 2>watch.log &\nanswers a\n", StringComparison.Ordinal);
        Transcript shown = Transcript.Read(page);

        await (shown with { Commands = $"{setUp}{shown.Commands}answers b" }).RunAndCompareAsync(folder);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_comparisons_of_the_reference_refuse_an_older_fencing_token()
    {
        Assert.SkipWhen(Programs.Find("sqlite3") is null, "sqlite3 is not installed");
        string page = await File.ReadAllTextAsync(Path.Combine(Programs.Root(), "docs/reference/cli.md"));
        Dictionary<string, string> blocks = Transcript
            .Blocks(page)
            .Where(static block => block.Language is "sh" or "sql")
            .ToDictionary();
        string script = $$"""
            sqlite3 db "CREATE TABLE reports (id, body, token char(38)); INSERT INTO reports VALUES (1, '', '')"; touch last-token
            for sequence in 10 9 11; do
              DISTSTORE_FENCING_TOKEN=$(printf %019d%019d 5000 $sequence)
              ({{blocks["sh"]}} printf "$sequence ")
              sqlite3 db ".param set :body $sequence" ".param set :token \"'$DISTSTORE_FENCING_TOKEN'\"" '{{blocks[
                "sql"
            ]}}' 'SELECT body FROM reports'
            done
            """;

        await new Transcript(script, Shown: "10 10\n10\n11 11\n").RunAndCompareAsync(_machines.Path);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Two_locks_never_overlap_and_a_command_ends_with_its_lock()
    {
        await SetUpAsync();
        string turns = Path.Combine(_machines.Path, "turns");
        using ChildProcess first = StartLock("first", $"--url {Gateway} --token-file a/secrets/admin-token");
        await WaitForTurnAsync("first");
        using ChildProcess second = StartLock("second", "");

        string primary = await _machines.RunAsync("a", Primary);
        _machines["web"].Pause();
        _machines[primary].Kill();

        Assert.Equal(69, await first.WaitForExitAsync(Eventually.Timeout));
        await WaitForTurnAsync("second");
        await _machines.RunAsync("a", $"kill -KILL {second.Id}");
        await _machines.RunAsync("a", "diststore lock job -- sh -c 'echo third >>turns; sleep 1'");

        string[] lines = await File.ReadAllLinesAsync(turns);
        Assert.Equal(["first", "second", "third"], lines.Where((line, i) => i == 0 || line != lines[i - 1]));

        // A child of the command writes, so that the whole group must end.
        ChildProcess StartLock(string name, string options)
        {
            string job = $"(for i in $(seq 6000); do echo {name} >>turns; sleep 0.02; done) & wait";
            string command = $"'{Programs.Launcher(Programs.Cli)}' lock job --term 5s {options} -- sh -c '{job}'";
            return ChildProcess.Start(
                _machines.Path,
                name,
                ["bash", "-c", $"{InitMachines.ShellOf("a")} exec {command}"]
            );
        }

        Task WaitForTurnAsync(string name) =>
            Eventually.TrueAsync(
                async () => File.Exists(turns) && (await File.ReadAllLinesAsync(turns)).Contains(name),
                () => $"{name} has not begun"
            );
    }

    private async Task SetUpAsync()
    {
        await _machines.SetUpAsync("a", "diststore init 127.3.3.1 127.3.3.2 127.3.3.3 --address 127.3.3.1 --name a");
        await Task.WhenAll(
            _machines.SetUpAsync("b", $"{Join} | diststore join - --address 127.3.3.2 --name b"),
            _machines.SetUpAsync("c", $"{Join} | diststore join - --address 127.3.3.3 --name c")
        );
        await _machines.SetUpAsync("web", $"{Join} --gateway | diststore join - --address 127.3.3.4");
        await _machines.RunAsync("a", "diststore check --nodes 3 --gateways 1 --wait 50s");
    }
}
