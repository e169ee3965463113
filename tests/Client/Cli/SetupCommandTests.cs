using System.CommandLine;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Server.Connections.Cluster;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>The commands init, join and join-file, with folders as machines and a fake server.</summary>
public sealed class SetupCommandTests : IDisposable
{
    // The ports between nodes are fixed, so these tests have addresses of their own.
    private const string A = "127.3.1.1";
    private const string B = "127.3.1.2";
    private const string C = "127.3.1.3";

    private readonly TempDirectory _machines = new();
    private FakeDaemon? _daemon;

    private FakeDaemon Daemon
    {
        get
        {
            Needs.Linux("all of 127.0.0.0/8");
            return _daemon ??= new FakeDaemon();
        }
    }

    public void Dispose()
    {
        _daemon?.Dispose();
        _machines.Dispose();
    }

    [Fact]
    public async Task Each_role_gets_only_its_secrets_and_no_other_user_can_read_them()
    {
        await InitAsync();
        await SucceedAsync("b", await JoinFileAsync(), "join", "-", "--address", B);
        await SucceedAsync("small", await JoinFileAsync("--cache-only"), "join", "-", "--address", "127.3.1.4");
        await SucceedAsync("web", await JoinFileAsync("--gateway"), "join", "-", "--address", "127.3.1.5");

        string key = Read("a", "secrets/cluster-key").Trim();
        string admin = Read("a", "secrets/admin-token").Trim();
        Assert.Equal(admin, Read("b", "secrets/admin-token").Trim());
        Assert.Contains(FilesOf("small").Values, text => text.Contains(key, StringComparison.Ordinal));
        Assert.DoesNotContain(FilesOf("small").Values, text => text.Contains(admin, StringComparison.Ordinal));
        Assert.DoesNotContain(FilesOf("web").Values, text => text.Contains(admin, StringComparison.Ordinal));
        Assert.DoesNotContain(FilesOf("web").Values, text => text.Contains(key, StringComparison.Ordinal));
        Assert.Equal(Read("a", "secrets/ca-key.pem"), Read("b", "secrets/ca-key.pem"));
        foreach (string machine in (string[])["small", "web"])
        {
            Assert.DoesNotContain("PRIVATE KEY", string.Concat(FilesOf(machine).Values), StringComparison.Ordinal);
            Assert.Equal(Read("a", "ca.pem"), Read(machine, "ca.pem"));
            Assert.True(File.GetUnixFileMode(PathOf(machine, "ca.pem")).HasFlag(UnixFileMode.OtherRead));
            Assert.True(SettingsOf(machine).RequiresTls);
            Assert.True(SettingsOf(machine).Security.RequireTokens);
            Assert.False(File.Exists(PathOf(machine, "secrets/tokens")));
        }

        Assert.Equal(["http://127.3.1.4:8181", $"https://{A}:8444"], SettingsOf("small").Urls.Take(2));
        Assert.Equal(MachineRole.CacheOnly, SettingsOf("small").Role);
        Assert.All(Directory.GetFiles(PathOf("b", "secrets")), static file =>
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(file))
        );
        Assert.DoesNotContain(key, string.Concat(Daemon.Asked), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("--gateway")]
    [InlineData("--cache-only")]
    public async Task A_printed_file_is_converted_to_what_its_nodes_will_print_but_not_back(string role)
    {
        string printed = (await SucceedAsync("laptop", "", "init", "--print", A, B, C)).Output;
        string converted = (await SucceedAsync("laptop", printed, "join-file", "-", role)).Output;
        Assert.Empty(FilesOf("laptop"));

        await SucceedAsync("a", printed, "join", "-", "--address", A);
        Assert.Equal(await JoinFileAsync(role), converted);
        await FailAsync("laptop", converted, "give that of a node", "join-file", "-");
    }

    [Fact]
    public void A_join_file_with_any_changed_or_missing_character_is_refused_without_being_quoted()
    {
        JoinFile file = JoinFile.ForNewCluster([A, B, C]);
        string line = file.ToLine();
        Assert.Equal(file.ClusterKey, JoinFile.Parse($"{line}\r\n").ClusterKey);
        for (int i = 0; i < line.Length; i++)
        {
            char other = line[i] == '2' ? '3' : '2';
            foreach (string damaged in (string[])[line[..i], $"{line[..i]}{other}{line[(i + 1)..]}"])
            {
                string message = Assert.Throws<UsageException>(() => JoinFile.Parse(damaged)).Message;
                Assert.Matches("Make a new one with 'diststore join-file'|Install the release", message);
                Assert.DoesNotContain(file.ClusterKey[..8], message, StringComparison.Ordinal);
            }
        }
    }

    [Fact]
    public async Task A_join_file_as_the_argument_is_not_quoted_and_an_endless_one_is_refused()
    {
        string line = JoinFile.ForNewCluster([A, B, C]).ToLine();
        CliRun run = await RunAsync("b", "", "join", line);
        Assert.Equal("diststore: the join file does not exist; name a file, or - for standard input\n", run.Error);
        await FailAsync("b", "", "the join file has more than", "join", "/dev/zero");
    }

    [Fact]
    public async Task A_taken_port_is_named_with_its_option_before_anything_is_written()
    {
        Needs.Linux("all of 127.0.0.0/8");
        using var redis = new TcpListener(IPAddress.Parse(A), 6379);
        redis.Start();
        await FailAsync("a", "", "port 6379 of 127.3.1.1.*another port with --redis-port$", "init", A);
        await FailAsync("a", "", "another port with --https-port$", "init", A, "--https-port", "6379");
        await FailAsync("a", "", "with --health-port$", "init", A, "--redis-port", "6390", "--health-port", "6379");
        await SucceedAsync("a", "", "init", A, "--redis-port", "6390");
        Assert.Equal(6390, JoinFile.Parse(await JoinFileAsync()).RedisPort);
    }

    [Fact]
    public async Task The_port_of_a_program_that_has_just_exited_is_free()
    {
        Needs.Linux("all of 127.0.0.0/8");
        using (var redis = new TcpListener(IPAddress.Parse(A), 6379))
        using (var client = new TcpClient())
        {
            redis.Start();
            await client.ConnectAsync(A, 6379);

            // The end that closes first keeps its port for a minute, in the state TIME_WAIT.
            (await redis.AcceptSocketAsync()).Dispose();
        }

        await SucceedAsync("a", "", "init", A);
    }

    [Fact]
    public async Task A_machine_refuses_another_key_another_role_and_other_options()
    {
        await InitAsync();
        string other = JoinFile.ForNewCluster([A, B, C]).ToLine();
        await FailAsync("a", other, "another cluster key.*To start over", "join", "-");
        await FailAsync("a", other, "another cluster key", "join", "-", "--update");
        await FailAsync("a", await JoinFileAsync("--cache-only"), "output of 'diststore join-file'", "join", "-");
        await FailAsync("a", await JoinFileAsync(), "Edit Redis:Port", "join", "-", "--redis-port", "1");
        await FailAsync("a", "", "Edit Security:PlainClients", "init", "--no-tls");
        await FailAsync("b", await JoinFileAsync(), "only for its gateways", "join", "-", "--address", B, "--no-tls");
        await FailAsync("a", "", "lacks this machine's address", "init", B);
    }

    [Fact]
    public async Task An_unlisted_machine_becomes_a_full_node_only_on_request()
    {
        await InitAsync();
        string[] join = ["join", "-", "--address", "127.3.1.5"];
        await FailAsync("web", await JoinFileAsync(), "not among the listed.*--gateway.*--full-node", join);
        await FailAsync("web", await JoinFileAsync("--gateway"), "--full-node needs", [.. join, "--full-node"]);

        await SucceedAsync("web", await JoinFileAsync(), [.. join, "--full-node"]);
        Assert.Equal(MachineRole.Node, SettingsOf("web").Role);
        await SucceedAsync("web", await JoinFileAsync(), "join", "-", "--update");
    }

    [Fact]
    public async Task The_error_for_a_wrong_role_names_all_files_of_the_machine()
    {
        await InitAsync();
        CliRun run = await RunAsync("a", await JoinFileAsync("--gateway"), "join", "-");

        string secrets = PathOf("a", "secrets");
        Assert.Contains($"all files in {secrets}", run.Error, StringComparison.Ordinal);
        Assert.All(FilesOf("a").Keys.Where(file => Path.GetDirectoryName(file) != secrets), file =>
            Assert.Contains(file, run.Error, StringComparison.Ordinal)
        );
    }

    [Fact]
    public async Task A_first_init_points_to_tokens_and_backups()
    {
        CliRun init = await InitAsync();

        Assert.Matches("(?s)secrets/admin-token.*diststore token create.*diststore backup", init.Error);
    }

    [Fact]
    public async Task A_wrong_key_sets_up_nothing_unless_another_node_accepts_it()
    {
        await InitAsync();
        string file = await JoinFileAsync();
        string key = JoinFile.Parse(file).ClusterKey;
        Task<CliRun> JoinAsync() => RunAsync("b", file, "join", "-", "--address", B);

        CliRun run = await WithVoterAsync(A, JoinFile.NewSecret(), Release.CurrentProtocol, JoinAsync);
        Assert.Equal(ExitCode.Refused, run.Code);
        Assert.Contains($"the cluster at {A} has another key", run.Error, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(PathOf("b"), "*.json*"));

        run = await WithVoterAsync(A, key, protocol: 1, JoinAsync);
        Assert.Contains("Install its release", run.Error, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(PathOf("b"), "*.json*"));

        run = await WithVoterAsync(A, key, Release.CurrentProtocol, () =>
            WithVoterAsync(C, JoinFile.NewSecret(), Release.CurrentProtocol, JoinAsync)
        );
        Assert.True(run.Code == 0, run.Error);
        Assert.Equal(Read("a", "secrets/cluster-key"), Read("b", "secrets/cluster-key"));
    }

    [Fact]
    public async Task Data_without_settings_is_refused_and_so_is_a_file_that_would_begin_a_twin_cluster()
    {
        await SucceedAsync("a", "", "init", A);
        string file = await JoinFileAsync();
        await FailAsync("twin", file, "would begin a second cluster", "join", "-");

        Directory.CreateDirectory(PathOf("a", "data"));
        await File.WriteAllTextAsync(PathOf("a", "data/CURRENT"), "a store");
        File.Delete(PathOf("a", "diststore.json"));
        await FailAsync("a", "", "has data, but this machine has no settings", "init", A);
    }

    [Fact]
    public async Task A_node_of_a_grown_cluster_never_lists_only_itself()
    {
        await SucceedAsync("a", "", "init", A);
        string old = await JoinFileAsync();
        await SucceedAsync("a", "", "init", A, B, C);
        await FailAsync("a", old, "not known to be the only voter", "join", "-", "--update");
        await FailAsync("a", "", "not known to be the only voter", "init", A);
        await FailAsync("b", old, "has not joined", "join", "-", "--update");
        await FailAsync("b", "", "different IPv4 addresses", "init", "224.0.0.1");
    }

    [Fact]
    public async Task A_second_command_cannot_change_a_locked_folder_and_a_later_one_removes_what_a_killed_one_left()
    {
        await InitAsync();
        using (new SettingsFolder(PathOf("a")).Lock())
        {
            Assert.Contains("cannot lock", (await RunAsync("a", "", "init")).Error, StringComparison.Ordinal);
        }

        Dictionary<string, string> before = FilesOf("a");
        await File.WriteAllTextAsync(PathOf("a", "secrets/cluster-key.abc.partial"), "half a key");
        await SucceedAsync("a", "", "init");
        Assert.Equal(before, FilesOf("a"));
    }

    [Fact]
    public async Task Only_an_update_changes_the_admin_token_and_addresses_and_it_keeps_all_other_settings()
    {
        await SucceedAsync("a", "", "init", A);
        await SucceedAsync("b", await JoinFileAsync(), "join", "-", "--address", B, "--full-node");
        string settings = Read("b", "diststore.json")
            .Replace("\"Data\": {", "// ö\n\"Data\": { \"MaxBytes\": \"1 GiB\",");
        await File.WriteAllTextAsync(PathOf("b", "diststore.json"), settings);
        await new SettingsFolder(PathOf("a")).ReplaceAdminTokenAsync(JoinFile.NewSecret());
        await SucceedAsync("a", "", "init", A, B, C);

        Dictionary<string, string> before = FilesOf("b");
        await SucceedAsync("b", await JoinFileAsync(), "join", "-");
        Assert.Equal(before, FilesOf("b"));

        CliRun update = await SucceedAsync("b", await JoinFileAsync(), "join", "-", "--update");
        Assert.Equal($"added the address {B}\nadded the address {C}\nreplaced the admin token\n", update.Output);
        Assert.Equal(Read("a", "secrets/tokens"), Read("b", "secrets/tokens"));
        Assert.Equal(settings.Replace($"\"{A}\"", $"\"{A},{B},{C}\""), Read("b", "diststore.json"));
    }

    [Fact]
    public async Task A_replaced_admin_token_does_not_count_as_deleted_at_the_next_start()
    {
        await SucceedAsync("a", "", "init", A, B, C, "--address", A);
        string listed = Path.Combine(Directory.CreateDirectory(PathOf("a", "data")).FullName, "listed-tokens");
        await File.WriteAllTextAsync(listed, "11111111\n");

        await new SettingsFolder(PathOf("a")).ReplaceAdminTokenAsync(JoinFile.NewSecret());

        Assert.False(File.Exists(listed));
    }

    [Fact, Trait("Category", "long")]
    public async Task A_revoked_admin_token_is_reported_and_replaces_none_that_works()
    {
        await SucceedAsync("a", "", "init", A, B, C, "--address", A, "--no-tls");
        var folder = new SettingsFolder(PathOf("a"));
        string old = await JoinFileAsync();
        string oldLine = Read("a", "secrets/tokens");
        await using TestServer node = await TestServer.StartAsync(options => options.UseTokens(oldLine));
        ServerSettings settings = SettingsOf("a").With("Node:Address", "127.0.0.1").With("Http:Port", $"{node.Port}");
        await File.WriteAllTextAsync(settings.Path, settings.Text);
        Assert.DoesNotContain("admin token", (await SucceedAsync("a", old, "join", "-")).Error);

        // The node has not heard of the next token yet, as right after "token recover".
        string next = JoinFile.NewSecret();
        await folder.ReplaceAdminTokenAsync(next);
        string renewed = await JoinFileAsync();
        await SucceedAsync("a", old, "join", "-", "--update");
        Assert.Empty((await SucceedAsync("a", renewed, "join", "-", "--update")).Error);

        node.Configuration.Change(TestConfiguration.Line("admin", "admin", next));
        await FailAsync("a", old, "admin token of this join file was revoked", "join", "-", "--update");

        await File.WriteAllTextAsync(folder.AdminTokenPath, "damaged \u0001");
        Assert.Contains("refuses this admin token", (await SucceedAsync("a", old, "join", "-", "--update")).Error);
        Assert.Contains("refuses this admin token", (await SucceedAsync("a", old, "join", "-")).Error);
        Assert.Empty((await SucceedAsync("a", renewed, "join", "-", "--update")).Error);
    }

    [Theory]
    [InlineData("""{ "diststore": { "Cluster": { "Join": ["a", /* 2 */ "b"], }, }, }""", "a,b")]
    [InlineData("""/* ü */ { "Diststore:Cluster:Join": "a" }""", "a")]
    [InlineData("""{ "Diststore": { "Node": { "Name": "Join" } } }""", "")]
    [InlineData("{}", "")]
    public void Settings_that_were_written_by_hand_are_read_and_changed(string json, string join)
    {
        var settings = new ServerSettings("diststore.json", isGateway: false, json);
        Assert.Equal(join, string.Join(',', settings.Join));
        Assert.Equal("c", Assert.Single(settings.With("Cluster:Join", "c").Join));
    }

    [Fact]
    public async Task The_admin_token_goes_only_to_the_addresses_of_the_settings()
    {
        await SucceedAsync("a", "", "init", A, B, C, "--address", B);
        DiststoreClientOptions own = OptionsOf(variable: null);
        Assert.Equal(Read("a", "secrets/admin-token").Trim(), own.Token);
        Assert.Equal([B, A, C], own.Addresses.Select(static address => address.Host));
        Assert.Null(OptionsOf(variable: null, "--url", $"http://{B}:8181").Token);
        Assert.Null(OptionsOf(variable: "http://stranger").Token);
        Assert.Equal(PathOf("a", "ca.pem"), own.CaFile);
        Assert.Equal(own.CaFile, OptionsOf(variable: $"https://{C}:8444").CaFile);
        Assert.Null(OptionsOf(variable: "https://stranger").CaFile);

        DiststoreClientOptions OptionsOf(string? variable, params string[] arguments)
        {
            using var terminal = new Terminal(Stream.Null, Stream.Null, TextWriter.Null, TextWriter.Null)
            {
                Variables = name => name == "DISTSTORE_URL" ? variable : null,
            };
            var shared = new SharedOptions(terminal);
            var command = new RootCommand();
            shared.AddTo(command);
            return shared.ClientOptionsOf(command.Parse([.. arguments, "--directory", PathOf("a")]));
        }
    }

    [Fact]
    public async Task A_user_who_takes_the_ports_of_a_stopped_node_gets_no_token_and_the_error_names_the_certificate()
    {
        await InitAsync();
        using var plain = new TcpListener(IPAddress.Parse(A), 8181);
        plain.Start();
        string forged = CertificateAuthority.Create().Issue("a", A, current: null)!;
        using var certificate = X509Certificate2.CreateFromPem(forged, forged);

        CliRun run = await CliRun.UntilItSaysAsync("certificate", CheckAsync);

        Assert.Matches($"^CRITICAL: .*https://{A}:8444.*certificate.*ca.pem", run.Output);
        Assert.False(plain.Pending());

        async Task<CliRun> CheckAsync()
        {
            using var secure = new TcpListener(IPAddress.Parse(A), 8444);
            secure.Start();
            Task<CliRun> check = RunAsync("a", "", "check", "--timeout", "2");
            Task<TcpClient> accepting = secure.AcceptTcpClientAsync();
            if (await Task.WhenAny(accepting, check) == accepting)
            {
                using TcpClient client = await accepting;
                secure.Stop(); // all further attempts are refused, at each address
                await using var tls = new SslStream(client.GetStream());
                await Assert.ThrowsAnyAsync<SystemException>(async () =>
                {
                    await tls.AuthenticateAsServerAsync(certificate);
                    await tls.ReadExactlyAsync(new byte[1]);
                });
            }

            return await check;
        }
    }

    [Fact]
    public async Task A_certificate_follows_the_address_and_the_CA()
    {
        CliRun init = await SucceedAsync("a", "", "init", A, "--name", "first");
        Assert.Matches("(?s)ssh -L 8181:.*redis-cli --tls --cacert", init.Error);
        AssertCertified("a", A, "first", "localhost", "127.0.0.1");

        await SucceedAsync("b", await JoinFileAsync(), "join", "-", "--address", B, "--full-node");
        await File.WriteAllTextAsync(PathOf("b", "diststore.json"), Read("b", "diststore.json").Replace(B, C));
        await SucceedAsync("b", "", "init");
        AssertCertified("b", C);

        JoinFile rotated = JoinFile.Parse(await JoinFileAsync()) with { Authority = CertificateAuthority.Create() };
        Assert.Equal("replaced the CA\n", (await SucceedAsync("b", rotated.ToLine(), "join", "-", "--update")).Output);
        Assert.NotEqual(Read("a", "ca.pem"), Read("b", "ca.pem"));
        AssertCertified("b", C);
    }

    [Fact]
    public async Task The_certificate_of_an_operator_is_never_replaced_and_a_node_of_their_CA_needs_one()
    {
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        IssuedCertificate issued = CertificateFolder.Issue(authority);
        string own = $"{issued.Certificate}\n{issued.Key}";
        await InitAsync();
        await File.WriteAllTextAsync(PathOf("a", "secrets/server.pem"), own);
        await SucceedAsync("a", "", "init");
        Assert.Equal(own, Read("a", "secrets/server.pem"));

        await File.WriteAllTextAsync(PathOf("a", "ca.pem"), authority.Own.Certificate);
        await FailAsync("b", await JoinFileAsync(), "Put a certificate and its key", "join", "-", "--address", B);
        await File.WriteAllTextAsync(PathOf("b", "secrets/server.pem"), own);
        await SucceedAsync("b", await JoinFileAsync(), "join", "-", "--address", B);
        AssertCertified("b", "localhost");
    }

    [Fact]
    public async Task The_join_file_of_a_cluster_without_TLS_allows_plain_clients_anywhere()
    {
        await SucceedAsync("a", "", "init", A, "--no-tls");
        await SucceedAsync("b", await JoinFileAsync(), "join", "-", "--address", B, "--full-node");
        Assert.Equal("Anywhere", SettingsOf("b")["Security:PlainClients"]);
        Assert.Equal([$"http://{B}:8181", $"http://{A}:8181"], SettingsOf("b").Urls);
    }

    private static async Task<CliRun> WithVoterAsync(
        string address,
        string key,
        ushort protocol,
        Func<Task<CliRun>> run
    )
    {
        using var listener = new TcpListener(IPAddress.Parse(address), 12111);
        listener.Start();
        using var stop = new CancellationTokenSource();
        Task serving = GuardedPort.ServeAsync(listener, key, protocol, stop.Token);
        CliRun result = await run();
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => serving);
        return result;
    }

    private void AssertCertified(string machine, params string[] hosts)
    {
        using var certificate = X509Certificate2.CreateFromPemFile(SettingsOf(machine).Https.CertificateFile!);
        using var chain = new X509Chain();
        chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
        chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
        chain.ChainPolicy.CustomTrustStore.ImportFromPem(Read(machine, "ca.pem"));
        Assert.True(chain.Build(certificate));
        Assert.All(hosts, host => Assert.True(certificate.MatchesHostname(host), host));
    }

    private ServerSettings SettingsOf(string machine) => new SettingsFolder(PathOf(machine)).ReadSettings()!;

    private string PathOf(string machine, string file = "") => Path.Combine(_machines.Path, machine, file);

    private string Read(string machine, string file) => File.ReadAllText(PathOf(machine, file));

    // Leaves out the lock, which is empty.
    private Dictionary<string, string> FilesOf(string machine) =>
        Directory
            .GetFiles(Directory.CreateDirectory(PathOf(machine)).FullName, "*", SearchOption.AllDirectories)
            .Where(static file => new FileInfo(file).Length > 0)
            .ToDictionary(static file => file, File.ReadAllText);

    private Task<CliRun> InitAsync() => SucceedAsync("a", "", "init", A, B, C, "--address", A);

    private async Task<string> JoinFileAsync(params string[] options) =>
        (await SucceedAsync("a", "", ["join-file", .. options])).Output;

    private Task<CliRun> RunAsync(string machine, string input, params string[] arguments) =>
        (Daemon.Around() with { Input = new MemoryStream(Encoding.UTF8.GetBytes(input)) }).RunAsync([
            .. arguments,
            "--directory",
            PathOf(machine),
        ]);

    private async Task<CliRun> SucceedAsync(string machine, string input, params string[] arguments)
    {
        CliRun run = await RunAsync(machine, input, arguments);
        Assert.True(run.Code == 0, run.Error);
        return run;
    }

    // Also checks that the command has changed no file.
    private async Task FailAsync(string machine, string input, string errorPattern, params string[] arguments)
    {
        Dictionary<string, string> before = FilesOf(machine);
        CliRun run = await RunAsync(machine, input, arguments);
        Assert.NotEqual(0, run.Code);
        Assert.Matches(errorPattern, run.Error);
        Assert.Equal(before, FilesOf(machine));
    }
}
