using System.Text;
using CsCheck;
using Diststore.Core.Model.Entries;
using Diststore.Server.Settings.Sections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary><c>export</c> and <c>import</c>.</summary>
[Trait("Category", "long")]
public sealed class TransferTests : IAsyncLifetime
{
    private static readonly Gen<string> Key = Gen.Frequency(
        (
            3,
            Gen.String[
                Gen.OneOf(
                    Gen.Char["./%+ ?#&=\\\"'\n\r~:@"],
                    Gen.Char['\u0001', '\u07ff'],
                    Gen.Char["aé漢\u2028\ufeff"]
                ),
                1,
                12
            ]
        ),
        (1, Gen.OneOf(".", "..", "/", "a/../b", "%2e", "+", " ", "\ud83d\ude00", new string('ä', 512)))
    );

    private static readonly Gen<Entry> AnyEntry = Gen.Select(
        Key,
        Gen.OneOf(Gen.Byte.Array[0, 40], Gen.String[0, 20].Select(static text => Encoding.UTF8.GetBytes(text))),
        Gen.OneOf(
            Gen.OneOf<string?>(null, "text/plain", "image/png; a=\"b\"", "odd"),
            Gen.String[Gen.Char[' ', '~'], 1, 12].Select(string? (type) => type)
        ),
        Gen.Int[0, 3]
            .Select(static years =>
                years == 0 ? (DateTimeOffset?)null : new DateTimeOffset(2300 + years, 2, 3, 4, 5, 6, 789, TimeSpan.Zero)
            ),
        static (key, value, type, end) => new Entry(key, value, type, default, end)
    );

    private readonly TempDirectory _folder = new();

    private TestServer _from = null!;
    private TestServer _to = null!;
    private LimitsOptions _limits = null!;

    private string Export => _folder["export"];

    public async ValueTask InitializeAsync()
    {
        _from = await TestServer.StartAsync();
        _to = await TestServer.StartAsync(options => _limits = options.Limits);
    }

    public async ValueTask DisposeAsync()
    {
        await _from.DisposeAsync();
        await _to.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public Task Any_entry_can_be_exported_and_imported() =>
        AnyEntry
            .Array[1, 30]
            .SampleAsync(
                async entries =>
                {
                    _from.Store.Replicated.Clear();
                    _to.Store.Replicated.Clear();
                    long sequence = 0;
                    foreach (Entry entry in entries)
                    {
                        _from.Store.Change(entry with { Version = new LogPosition(1, ++sequence) });
                    }

                    CliRun exported = await CliRun.OfAsync(_from, "export");
                    Assert.Equal((0, ""), (exported.Code, exported.Error));
                    CliRun imported = await CliRun.WithInputAsync(_to, exported.Bytes, "import");
                    Assert.Equal(
                        (0, $"{_from.Store.Replicated.Count}\t0\n", ""),
                        (imported.Code, imported.Output, imported.Error)
                    );
                    Assert.Equal(Content(_from), Content(_to));
                    Assert.Equal(exported.Bytes, (await CliRun.OfAsync(_to, "export")).Bytes);
                },
                iter: LongRun.Inputs(40),
                threads: 1
            );

    [Fact]
    public async Task A_paged_key_is_neither_watched_nor_imported()
    {
        const string Root = "application/vnd.diststore.list; length=9000; tree=1.2.1";
        _from.Store.Change(
            new Entry("jobs", Value: [], new ValueFormat(2, null, "1.2.1", 9000), new LogPosition(1, 1))
        );
        CliRun run = await CliRun.OfAsync(_from, "watch", "--since", "0", "--once", "--values");
        Assert.Equal((5, ""), (run.Code, run.Output));
        Assert.Contains("the key 'jobs' is a Redis collection", run.Error, StringComparison.Ordinal);

        Assert.Equal("jobs\n", (await CliRun.OfAsync(_from, "keys")).Output);

        byte[] line = Encoding.UTF8.GetBytes($$"""{"key":"jobs","contentType":"{{Root}}","text":""}""");
        Assert.Equal(5, (await CliRun.WithInputAsync(_to, line, "import")).Code);
        Assert.Empty(_to.Store.Replicated);
    }

    [Fact]
    public async Task An_export_counts_the_collections_that_it_skips_and_has_all_other_keys()
    {
        _from.Store.Change(new Entry("inline", [0], new ValueFormat(1, null, Length: 1), new LogPosition(1, 1)));
        _from.Store.Change(new Entry("paged", [], new ValueFormat(2, null, "1.2.1", 9000), new LogPosition(1, 2)));
        _from.Store.Change(new Entry("plain", [1], "application/vnd.diststore.settings", new LogPosition(1, 3)));

        CliRun toFile = await CliRun.OfAsync(_from, "export", Export);
        CliRun toOutput = await CliRun.OfAsync(_from, "export");

        Assert.Equal((5, 5), (toFile.Code, toOutput.Code));
        Assert.All([toFile, toOutput], static run =>
            Assert.Matches("skipped 2 Redis collections, such as 'inline'", run.Error)
        );
        Assert.Equal(toOutput.Output, await File.ReadAllTextAsync(Export));
        Assert.Equal(0, (await CliRun.OfAsync(_to, "import", Export)).Code);
        Assert.Equal(["plain"], _to.Store.Replicated.Keys);
    }

    [Fact]
    public async Task An_interrupted_export_keeps_the_old_file()
    {
        Fill(_from, 20_000);
        await File.WriteAllTextAsync(Export, "the one before");
        using var interrupt = new CancellationTokenSource();
        _from.Store.Listing = query =>
            (query.After?.StartsWith("key15", StringComparison.Ordinal) == true ? interrupt : null)?.Cancel();
        CliRun run = await new Surroundings { Interrupt = interrupt.Token }.RunAsync(_from, "export", Export);
        Assert.Equal((130, "", "diststore: interrupted\n"), (run.Code, run.Output, run.Error));
        Assert.Equal("the one before", await File.ReadAllTextAsync(Export));
        Assert.Empty(Partials());
    }

    [Fact]
    public async Task Concurrent_exports_to_a_file_leave_a_whole_one()
    {
        Fill(_from, 5_000);
        CliRun[] runs = await Task.WhenAll(
            Enumerable.Range(0, 3).Select(_ => Task.Run(() => CliRun.OfAsync(_from, "export", Export)))
        );
        Assert.All(runs, static run => Assert.Equal((0, ""), (run.Code, run.Error)));
        Assert.Equal(5_000, File.ReadLines(Export).Count());
        Assert.Empty(Partials());
    }

    [Fact]
    public async Task An_export_streams_to_a_pipe()
    {
        Fill(_from, 10);
        string pipe = Export + ".pipe";
        Assert.Equal(0, (await Shell.RunAsync("mkfifo", [pipe], null)).Code);
        try
        {
            Task<string[]> read = Task.Run(() => File.ReadAllLines(pipe)); // blocks until there is a writer
            Assert.Equal(0, (await CliRun.OfAsync(_from, "export", pipe)).Code);
            Assert.Equal(10, (await read).Length);
        }
        finally
        {
            File.Delete(pipe);
        }
    }

    [Fact]
    public async Task Only_the_owner_can_read_an_export()
    {
        Needs.Unix("file modes");
        Assert.Equal(0, (await CliRun.OfAsync(_from, "export", Export)).Code);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(Export));
    }

    [Fact]
    public async Task An_export_without_a_cluster_keeps_the_old_file()
    {
        await File.WriteAllTextAsync(Export, "the last one");
        await _from.StopAsync();
        Assert.Equal(3, (await CliRun.OfAsync(_from, "export", Export, "--timeout", "0.3")).Code);
        Assert.Equal("the last one", await File.ReadAllTextAsync(Export));
    }

    [Fact]
    public async Task An_import_takes_a_value_of_16_MiB_whose_bytes_are_all_escaped()
    {
        await using TestServer to = await TestServer.StartAsync(static options =>
            options.Limits.MaxValueBytes = new(16 << 20)
        );
        _from.Store.Change(new Entry("zeros", new byte[16 << 20], null, new LogPosition(1, 1)));
        await CliRun.OfAsync(_from, "export", Export);

        CliRun run = await CliRun.OfAsync(to, "import", Export);

        Assert.Equal((0, "1\t0\n", ""), (run.Code, run.Output, run.Error));
    }

    [Fact]
    public async Task An_import_that_fails_says_how_to_go_on_and_can_be_repeated()
    {
        Fill(_from, 5_000);
        _from.Store.Change(new Entry("key04000", new byte[100_000], null, new LogPosition(1, 5_001)));
        await CliRun.OfAsync(_from, "export", Export);
        _limits.MaxValueBytes = new(90_000);
        CliRun first = await CliRun.OfAsync(_to, "import", Export);
        Assert.Equal(5, first.Code);
        Assert.Matches(
            @"rejected line 4001: .*; at least \d+ keys were imported\. To import all, repeat the command\n",
            first.Error
        );

        _limits.MaxValueBytes = new(200_000);
        CliRun second = await CliRun.OfAsync(_to, "import", Export);
        Assert.Equal((0, "5000\t0\n", ""), (second.Code, second.Output, second.Error));
        Assert.Equal(Content(_from), Content(_to));
    }

    [Fact]
    public async Task The_last_value_of_a_key_wins_and_expired_entries_are_skipped()
    {
        string lines =
            string.Concat(
                Enumerable.Range(0, 500).Select(static i => $$"""{"key":"k{{i % 7}}","text":"{{i}}"}""" + "\n")
            )
            + """{"key":"old","text":"","expiresAt":"2001-02-03T04:05:06Z"}"""
            + "\n\n"
            + """{"key":"last","value":"AA==","version":"1-2","size":1}""";
        CliRun run = await CliRun.WithInputAsync(_to, Encoding.UTF8.GetBytes(lines), "import", "-o", "json");
        Assert.Equal((0, """{"imported":501,"expired":1}""" + "\n"), (run.Code, run.Output));
        Assert.Equal(8, _to.Store.Replicated.Count);
        Assert.All(Enumerable.Range(493, 7), i =>
            Assert.Equal($"{i}", Encoding.UTF8.GetString(_to.Store.Replicated[$"k{i % 7}"].Value!))
        );
    }

    [Fact]
    public async Task A_byte_order_mark_and_nanoseconds_are_taken()
    {
        const string line = """{"key":"k","text":"v","expiresAt":"2300-01-02T03:04:05.123456789Z"}""";
        Assert.Equal(
            "1\t0\n",
            (await CliRun.WithInputAsync(_to, Encoding.UTF8.GetBytes("\ufeff" + line), "import")).Output
        );
        Assert.Equal(new DateTimeOffset(2300, 1, 2, 3, 4, 5, 123, TimeSpan.Zero), _to.Store.Replicated["k"].ExpiresAt);
    }

    [Fact]
    public async Task A_missing_media_type_is_the_same_everywhere()
    {
        _to.Store.Change(new Entry("k", "v"u8.ToArray(), null, new LogPosition(1, 1)));
        string[][] lines =
        [
            ["get", "k", "-o", "json"],
            ["keys", "-o", "json"],
            ["keys", "--values", "-o", "json"],
            ["export"],
            ["watch", "--since", "0", "--once", "-o", "json"],
        ];
        foreach (string[] line in lines)
        {
            Assert.Contains(
                "\"contentType\":\"application/octet-stream\"",
                (await CliRun.OfAsync(_to, line)).Output,
                StringComparison.Ordinal
            );
        }
    }

    [Theory]
    [InlineData("{\"key\":\"k\"}", "text or value is missing")]
    [InlineData("{\"key\":\"k\",\"text\":\"\",\"value\":\"\"}", "cannot be combined")]
    [InlineData("{\"key\":\"k\",\"key\":\"l\",\"text\":\"\"}", "a duplicate member")]
    [InlineData("{\"key\":\"k\",\"value\":\"?\"}", "not valid Base64")]
    [InlineData("{\"key\":\"k\",\"text\":\"\\ud800\"}", "")]
    [InlineData("{\"key\":\"\",\"text\":\"\"}", "1 to 8192 bytes")]
    [InlineData("{\"key\":\"\\u0000\",\"text\":\"\"}", "NUL")]
    [InlineData("{\"key\":\"k\",\"text\":\"\",\"expiresAt\":\"soon\"}", "must be a time")]
    [InlineData("{\"key\":\"k\",\"text\":\"\",\"color\":1}", "'color'")]
    [InlineData("[]", "")]
    [InlineData("{\"key\":\"k\",\"te", "")]
    public async Task A_wrong_line_is_named_and_nothing_after_it_is_imported(string line, string says)
    {
        byte[] file = Encoding.UTF8.GetBytes(
            """{"key":"a","text":""}""" + $"\n{line}\n" + """{"key":"b","text":""}""" + "\n"
        );
        CliRun dry = await CliRun.WithInputAsync(_to, file, "import", "--dry-run");
        Assert.Equal((2, "2\t0\n"), (dry.Code, dry.Output));
        Assert.StartsWith("diststore: line 2: ", dry.Error, StringComparison.Ordinal);
        Assert.Empty(_to.Store.Replicated);

        CliRun run = await CliRun.WithInputAsync(_to, file, "import");
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.StartsWith("diststore: line 2: ", run.Error, StringComparison.Ordinal);
        Assert.Contains(says, run.Error, StringComparison.Ordinal);
        Assert.Single(run.Error.TrimEnd('\n').Split('\n'));
        Assert.Equal(["a"], _to.Store.Replicated.Keys);
    }

    [Fact]
    public async Task A_number_of_connections_out_of_range_is_rejected() =>
        Assert.Equal(2, (await CliRun.OfAsync(_to, "import", "--connections", "0")).Code);

    private string[] Partials() => Directory.GetFiles(_folder.Path, "*.partial");

    private static void Fill(TestServer server, int keys)
    {
        for (int i = 0; i < keys; i++)
        {
            server.Store.Change(
                new Entry($"key{i:D5}", Encoding.UTF8.GetBytes($"{i}"), null, new LogPosition(1, i + 1))
            );
        }
    }

    private static IEnumerable<(string Key, string Value, string Type, DateTimeOffset? End)> Content(
        TestServer server
    ) =>
        server
            .Store.Replicated.Values.OrderBy(static entry => entry.Key, StringComparer.Ordinal)
            .Select(static entry =>
                (
                    entry.Key,
                    Convert.ToHexString(entry.Value!),
                    entry.Format.ContentType ?? "application/octet-stream",
                    entry.ExpiresAt
                )
            );
}
