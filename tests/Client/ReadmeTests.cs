using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace Diststore.Client.Tests;

/// <summary>Runs the code of the package's README. Each region is one of its blocks.</summary>
public sealed partial class ReadmeTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private TestServer _server = null!;
    private DiststoreClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        _client = new DiststoreClient($"http://127.0.0.1:{_server.Port}");
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public void The_readme_shows_this_code()
    {
        string readme = Readme();
        string code = string.Concat(Directory.EnumerateFiles(Folder(), "ReadmeTests*.cs").Select(File.ReadAllText));
        string[] shown = [.. Block().Matches(readme).Select(static match => match.Groups[1].Value)];
        string[] run = [.. Region().Matches(code).Select(static match => Dedented(match.Groups[1].Value))];

        Assert.NotEmpty(shown);
        Assert.Equal(run.Order(StringComparer.Ordinal), shown.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Start()
    {
        string a = $"http://127.0.0.1:{_server.Port}",
            b = "http://127.0.0.1:1";
        var output = new StringWriter();
        void Print(string text) => output.WriteLine(text);

        #region start
        using var client = new DiststoreClient(a, b);

        await client.PutAsync("greeting", "hello");
        DiststoreEntry? entry = await client.GetAsync("greeting");
        Print(entry?.GetText() ?? "(not found)");
        #endregion

        Assert.Equal("hello\n", output.ToString().ReplaceLineEndings("\n"));
    }

    [Fact]
    public async Task Json()
    {
        DiststoreClient client = _client;
        var output = new StringWriter();
        void Print(string text) => output.WriteLine(text);

        #region json
        await client.PutJsonAsync("products/1", new Product("Teapot", 24.5m), ShopJson.Default.Product);
        DiststoreEntry<Product>? product = await client.GetJsonAsync("products/1", ShopJson.Default.Product);
        Print(product?.Value.Name ?? "(not found)");
        #endregion

        Assert.Equal("Teapot\n", output.ToString().ReplaceLineEndings("\n"));
    }

    #region context
    internal sealed record Product(string Name, decimal Price);

    [JsonSerializable(typeof(Product))]
    internal sealed partial class ShopJson : JsonSerializerContext;
    #endregion

    [Fact]
    public async Task Expiries()
    {
        DiststoreClient client = _client;

        #region expiry
        await client.PutAsync("login/7", "alice", new PutOptions { Expiry = TimeSpan.FromMinutes(20) });
        await client.TouchAsync("login/7", TimeSpan.FromMinutes(20));

        var perMinute = new IncrementOptions { ExpiryIfCreated = TimeSpan.FromMinutes(1) };
        long requests = (await client.IncrementAsync("requests/alice", 1, perMinute)).Number;
        #endregion

        Assert.Equal(1, requests);
        List<EntryInfo> stored = await client.ListAsync().ToListAsync();
        Assert.Equal(
            ["login/7", "requests/alice"],
            stored.Where(static info => info.ExpiresAt is not null).Select(static info => info.Key)
        );
    }

    [Fact]
    public async Task Conditions()
    {
        DiststoreClient client = _client;
        await client.PutAsync("greeting", "hello");

        #region condition
        DiststoreEntry before = (await client.GetAsync("greeting", ReadOptions.Strong))!;
        WriteResult result = await client.PutAsync(
            "greeting",
            before.GetText() + "!",
            new PutOptions { Condition = WriteCondition.IfVersion(before.Version!.Value) }
        );
        if (result.Status == WriteStatus.ConditionFailed)
        {
            // Another client changed the value. Read it again.
        }
        #endregion

        Assert.Equal(WriteStatus.Replaced, result.Status);
    }

    [Fact]
    public async Task Unknown()
    {
        Script script = new Script().Loses().Loses().Answers(200, "1", ("Diststore-Sequence", "1"));
        // The delay leaves no time for a second attempt.
        using DiststoreClient client = script.Client(static options =>
            options.FirstRetryDelay = options.MaxRetryDelay = TimeSpan.FromMinutes(2)
        );
        long visits = 0;

        #region unknown
        IncrementOptions options = new() { IdempotencyKey = Guid.NewGuid().ToString() };
        for (int i = 0; i < 3; i++)
        {
            try
            {
                visits = (await client.IncrementAsync("visits", 1, options)).Number;
                break;
            }
            catch (DiststoreOutcomeUnknownException)
            {
                // Retry with the same key. The cluster applies the increment only once.
            }
        }
        #endregion

        Assert.Equal(1, visits);
        Assert.Equal(3, script.Sent.Count);
        Assert.Single(script.Sent.Select(static sent => sent.Header("Idempotency-Key")).Distinct());
    }

    [Fact]
    public async Task Transactions()
    {
        using DiststoreClient client = new Script()
            .Answers(200, """{"results":[{"key":"a","number":"1"},{"key":"b","number":"3"}]}""")
            .Client();
        EntryVersion version = EntryVersion.Parse("1-1");

        #region transaction
        TransactionResult moved = await client.TransactAsync(
            new DiststoreTransaction()
                .IfVersion("account/a/limits", version)
                .Increment("account/a", -100)
                .Increment("account/b", 100)
                .Put("log/17", "100 from a to b", expiry: TimeSpan.FromDays(90))
        );
        #endregion

        Assert.Equal(TransactionStatus.Committed, moved.Status);
    }

    [Fact]
    public async Task Listings()
    {
        DiststoreClient client = _client;
        await client.PutAsync("user/1", "a");
        var seen = new List<string>();

        #region list
        await foreach (EntryInfo info in client.ListAsync("user/"))
        {
            seen.Add($"{info.Key}: {info.Size} bytes");
        }

        KeyCount count = await client.CountAsync("user/");
        #endregion

        Assert.Equal(["user/1: 1 bytes"], seen);
        Assert.Equal(1, count.Keys);
    }

    [Fact]
    public async Task Streams()
    {
        DiststoreClient client = _client;
        using var folder = new TempDirectory();
        string path = folder["file"],
            copy = folder["copy"];
        await File.WriteAllTextAsync(path, "large");

        #region stream
        await using (FileStream file = File.OpenRead(path))
        {
            await client.PutAsync("video", file, new PutOptions { ContentType = "video/mp4" });
        }

        await using OpenedEntry? video = await client.OpenReadAsync("video");
        if (video is not null)
        {
            await using FileStream file = File.Create(copy);
            await video.Content.CopyToAsync(file);
        }
        #endregion

        Assert.Equal("large", await File.ReadAllTextAsync(copy));
    }

    [Fact]
    public async Task Leases()
    {
        DiststoreClient client = _client;
        CancellationToken used = default;
        Task CreateReportAsync(FencingToken token, CancellationToken lost) => Task.FromResult((token, used = lost));

        #region lease
        await using (DiststoreLease lease = await client.AcquireLeaseAsync("locks/report", TimeSpan.FromSeconds(10)))
        {
            await CreateReportAsync(lease.FencingToken, lease.Lost);
        }
        #endregion

        Assert.True(used.IsCancellationRequested);
        Assert.Null(await client.GetAsync("locks/report"));
    }

    [Fact]
    public async Task Sessions()
    {
        DiststoreClient client = _client;

        #region session
        DiststoreClient session = client.StartSession();
        await session.PutAsync("cart", "3 apples");
        DiststoreEntry? cart = await session.GetAsync("cart");
        #endregion

        Assert.Equal("3 apples", cart!.GetText());
        Assert.Equal(session.SessionSequence, _server.Store.AskedRead!.Value.MinSequence);
    }

    [Fact]
    public async Task Configuration()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("config/app/Mail/Sender", "a@example.org");
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        using ConfigurationManager configuration = builder.Configuration;
        configuration["Diststore:Addresses:0"] = node.Address.ToString();

        #region configuration
        builder.Configuration.AddDiststore("config/app/");
        builder.Services.AddOptions<MailOptions>().BindConfiguration("Mail");
        #endregion

        using IHost host = builder.Build();
        Assert.Equal("a@example.org", host.Services.GetRequiredService<IOptions<MailOptions>>().Value.Sender);
    }

    [Fact]
    public async Task Services()
    {
        var services = new ServiceCollection();
        IConfiguration configuration = new ConfigurationBuilder()
            .AddJsonStream(new MemoryStream(Encoding.UTF8.GetBytes(Settings().Match(Readme()).Groups[1].Value)))
            .AddInMemoryCollection([new("Diststore:Addresses:0", $"http://127.0.0.1:{_server.Port}")])
            .Build();

        #region services
        services.AddDiststoreClient().Bind(configuration.GetSection("Diststore"));
        services.AddKeyedDiststoreClient("archive", options => options.AddAddresses("http://archive:8181"));
        #endregion

        await using ServiceProvider provider = services.BuildServiceProvider();
        Assert.Null(await provider.GetRequiredService<DiststoreClient>().GetAsync("k"));
        // One from the file.
        Assert.Equal(2, provider.GetRequiredService<IOptions<DiststoreClientOptions>>().Value.Addresses.Count);
        Assert.NotNull(provider.GetRequiredKeyedService<DiststoreClient>("archive"));
    }

    private static string Readme() => File.ReadAllText(Path.Combine(Folder(), "../../src/Client/README.md"));

    private static string Folder([CallerFilePath] string file = "")
    {
        // Deterministic builds replace source paths. Search upwards from the output folder then.
        string? folder = File.Exists(file) ? Path.GetDirectoryName(file) : AppContext.BaseDirectory;
        while (folder is not null && !File.Exists(Path.Combine(folder, "ReadmeTests.cs")))
        {
            folder = Path.GetDirectoryName(folder);
        }

        return folder ?? throw new InvalidOperationException($"no ReadmeTests.cs above {AppContext.BaseDirectory}");
    }

    private static string Dedented(string code)
    {
        string[] lines = code.TrimEnd().Split('\n');
        int indent = lines
            .Where(static line => line.Length > 0)
            .Min(static line => line.Length - line.TrimStart().Length);
        return string.Join('\n', lines.Select(line => line.Length > 0 ? line[indent..] : "")) + "\n";
    }

    [GeneratedRegex(@"^```csharp\n(.*?)^```$", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Block();

    [GeneratedRegex(@"^```json\n(.*?)^```$", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Settings();

    [GeneratedRegex(@"^ *#region \w+\n(.*?)^ *#endregion$", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Region();

    private sealed class MailOptions
    {
        public string? Sender { get; set; }
    }
}
