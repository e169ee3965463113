using System.Collections.Concurrent;
using System.Text;
using System.Text.Json;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Primitives;

namespace Diststore.Client.Tests;

[Trait("Category", "long")]
public sealed class ConfigurationTests : IDisposable
{
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(1);

    private readonly TempDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void The_order_of_the_addresses_comes_from_the_section()
    {
        AddressOrder? order = null;

        new ConfigurationBuilder()
            .AddInMemoryCollection([new("Diststore:AddressOrder", "AsListed")])
            .AddDiststore("flags/", options => order = options.Client.AddressOrder);

        Assert.Equal(AddressOrder.AsListed, order);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_addresses_can_come_from_a_stream(bool isManager)
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("c/a", "1");
        byte[] json = Encoding.UTF8.GetBytes($$"""{"Diststore":{"Addresses":["{{node.Address}}"]},"empty":""}""");
        IConfigurationBuilder builder = isManager ? new ConfigurationManager() : new ConfigurationBuilder();

        IConfigurationRoot configuration = builder.AddJsonStream(new MemoryStream(json)).AddDiststore("c/").Build();

        using var _ = (IDisposable)configuration;
        Assert.Equal("1", configuration["a"]);
        Assert.Equal("", configuration["empty"]);
    }

    [Fact]
    public async Task An_earlier_source_loads_once_and_still_follows_its_configuration()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        var source = new CountingSource(node.Address);

        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder().Add(source).AddDiststore("c/").AddDiststore("d/").Build();

        CountingProvider provider = Assert.Single(source.Providers);
        Assert.Equal(1, provider.Loads);
        configuration.Reload();
        Assert.Equal(2, provider.Loads);
        configuration.Dispose();
        Assert.True(provider.IsDisposed);
    }

    [Fact]
    public async Task A_second_configuration_of_a_builder_has_its_own_providers()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        var source = new CountingSource(node.Address);
        IConfigurationBuilder builder = new ConfigurationBuilder().Add(source).AddDiststore("c/");

        ((IDisposable)builder.Build()).Dispose();
        using var second = (IDisposable)builder.Build();

        Assert.Equal([true, false], source.Providers.Select(static provider => provider.IsDisposed));
    }

    [Fact]
    public async Task Options_follow_the_keys_with_the_prefix()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("config/app/Mail/Sender", "a@example.org");
        await client.PutAsync("config/application/Mail/Sender", "other");
        await client.PutAsync(
            "config/app/Mail",
            """{"Retries":3,"Hosts":["m1","m2"],"Sender":"x"}""",
            new PutOptions { ContentType = "application/json" }
        );

        using var configuration = new ConfigurationManager();
        configuration.AddInMemoryCollection([new("Diststore:Addresses:0", node.Address.ToString())]);
        configuration.AddDiststore("config/app/");
        await using ServiceProvider services = new ServiceCollection()
            .Configure<MailOptions>(configuration.GetSection("Mail"))
            .BuildServiceProvider();
        IOptionsMonitor<MailOptions> monitor = services.GetRequiredService<IOptionsMonitor<MailOptions>>();

        MailOptions first = monitor.CurrentValue;
        Assert.Equal(("a@example.org", 3), (first.Sender, first.Retries));
        Assert.Equal(["m1", "m2"], first.Hosts);

        using var observed = new BlockingCollection<MailOptions>();
        using IDisposable? _ = monitor.OnChange(observed.Add);
        await client.PutAsync("config/app/mail/sender", "b@example.org"); // names of options ignore the case
        MailOptions? changed;
        do
        {
            Assert.True(observed.TryTake(out changed, Deadline));
        } while (changed.Sender == first.Sender); // the first values can be announced after the start

        Assert.Equal("b@example.org", changed.Sender);

        await client.DeletePrefixAsync("config/app/");
        while (changed.Retries != 0)
        {
            Assert.True(observed.TryTake(out changed, Deadline));
        }

        Assert.Null(changed.Sender);
    }

    [Theory]
    [InlineData("{")]
    [InlineData("""{"a":"\ud800"}""")]
    public async Task A_value_that_is_not_json_leaves_the_last_state(string json)
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("c/a", "1");
        using var errors = new BlockingCollection<Exception>();
        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder()
                .AddDiststore("c/", options =>
                {
                    options.Client.Addresses.Add(node.Address);
                    options.OnError = errors.Add;
                })
                .Build();

        await client.PutAsync("c/b", json, new PutOptions { ContentType = "application/json" });
        Assert.True(errors.TryTake(out Exception? error, Deadline));
        Assert.Contains("'c/b'", Assert.IsType<FormatException>(error).Message, StringComparison.Ordinal);
        Assert.Equal(("1", null), (configuration["a"], configuration["b"]));

        var reloaded = new TaskCompletionSource();
        configuration
            .GetReloadToken()
            .RegisterChangeCallback(static state => ((TaskCompletionSource)state!).SetResult(), reloaded);
        await client.PutAsync("c/b", "2");
        await reloaded.Task.WaitAsync(Deadline);
        Assert.Equal("2", configuration["b"]);
    }

    [Fact]
    public async Task A_failure_while_values_are_applied_closes_the_watch()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        using var errors = new BlockingCollection<Exception>();
        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder()
                .AddDiststore("c/", options =>
                {
                    options.Client.Addresses.Add(node.Address);
                    options.OnError = error =>
                    {
                        errors.Add(error);
                        if (error is FormatException)
                        {
                            throw new InvalidTimeZoneException("a failure that nobody expects");
                        }
                    };
                })
                .Build();

        await client.PutAsync("c/a", "{", new PutOptions { ContentType = "application/json" });

        Assert.True(errors.TryTake(out Exception? first, Deadline));
        Assert.IsType<FormatException>(first);
        Assert.True(errors.TryTake(out Exception? second, Deadline));
        Assert.IsType<InvalidTimeZoneException>(second); // an open watch would throw another one
    }

    [Theory]
    [InlineData("{")]
    [InlineData("""{"a":"1","A":"2"}""")]
    public void A_damaged_file_does_not_stop_an_optional_start(string content)
    {
        string file = _folder["last.json"];
        File.WriteAllText(file, content);
        var network = new Network { IsDown = true };
        var errors = new ConcurrentQueue<Exception>();

        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder()
                .AddDiststore("c/", options =>
                {
                    options.Client.AddAddresses("http://a:1");
                    options.Client.CreateHandler = network.Connect;
                    options.LastKnownFile = file;
                    options.StartTimeout = TimeSpan.FromMilliseconds(200);
                    options.Optional = true;
                    options.OnError = errors.Enqueue;
                })
                .Build();

        Assert.Null(configuration["a"]);
        Assert.Contains(errors, static error => error is JsonException or ArgumentException);
    }

    [Theory]
    [InlineData("\uFEFF{\"a\":1}")]
    [InlineData("""{"list":[],"section":{},"none":null,"deep":[[],{}],"on":true}""")]
    [InlineData("{}")]
    public async Task Json_gives_the_same_keys_as_a_file_of_settings(string json)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(json);
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("c/", bytes, new PutOptions { ContentType = "application/json" });

        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder()
                .AddDiststore("c/", options => options.Client.Addresses.Add(node.Address))
                .Build();

        Assert.Equal(
            new ConfigurationBuilder().AddJsonStream(new MemoryStream(bytes)).Build().AsEnumerable(),
            configuration.AsEnumerable()
        );
    }

    [Fact]
    public async Task Json_with_invalid_UTF8_is_refused()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync(
            "c/a",
            Encoding.Latin1.GetBytes("""{"name":"Müller"}"""),
            new PutOptions { ContentType = "application/json" }
        );

        var refused = Assert.Throws<InvalidOperationException>(() =>
            new ConfigurationBuilder().AddDiststore("c/", options => options.Client.Addresses.Add(node.Address)).Build()
        );

        Assert.IsType<FormatException>(refused.InnerException);
    }

    [Fact]
    public async Task A_new_expiry_is_no_change_and_a_typing_error_is_logged_by_default()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder()
                .AddDiststore("c/", options => options.Client.Addresses.Add(node.Address))
                .Build();
        var seen = new ConcurrentQueue<string?>();
        using IDisposable _ = ChangeToken.OnChange(configuration.GetReloadToken, () =>
            seen.Enqueue(configuration["a"])
        );
        await client.PutAsync("c/a", "1");
        await Eventually.TrueAsync(() => seen.Contains("1"));

        TextWriter before = Console.Error;
        using var error = new StringWriter();
        Console.SetError(error);
        try
        {
            await client.PutAsync("c/b", "{", new PutOptions { ContentType = "application/json" });
            await Eventually.TrueAsync(() => error.ToString().Contains("The value of 'c/b'", StringComparison.Ordinal));
        }
        finally
        {
            Console.SetError(before);
        }

        await client.TouchAsync("c/a", TimeSpan.FromHours(1));
        await client.DeleteAsync("c/b");
        await Task.Delay(TimeSpan.FromMilliseconds(300), TimeProvider.System); // a reload follows after 50 ms without a change
        await client.PutAsync("c/a", "2");
        await Eventually.TrueAsync(() => seen.Contains("2"));
        Assert.Equal(["1", "2"], seen.OfType<string>());
    }

    [Fact]
    public async Task An_invalid_key_keeps_its_value_and_degrades_the_health_and_the_others_go_on()
    {
        var json = new PutOptions { ContentType = "application/json" };
        var errors = new ConcurrentQueue<Exception>();
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("c/Db", """{"Host":"db1"}""", json);
        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder()
                .AddDiststore("c/", options =>
                {
                    options.Client.Addresses.Add(node.Address);
                    options.OnError = errors.Enqueue;
                })
                .Build();
        var check = new DiststoreHealthCheck(client, "k", TimeProvider.System, configuration);

        await client.PutAsync("c/Db", "{", json);
        await client.PutAsync("c/Stop", "true");
        await Eventually.TrueAsync(() => configuration["Stop"] == "true");
        Assert.Equal("db1", configuration["Db:Host"]);
        HealthCheckResult health = await check.CheckHealthAsync(new HealthCheckContext());
        Assert.Equal((HealthStatus.Degraded, Assert.Single(errors)), (health.Status, health.Exception));

        await client.PutAsync("c/Db", "text");
        await Eventually.TrueAsync(() => configuration["Db"] == "text");
        Assert.Contains("no longer JSON", errors.Last().Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_file_needs_a_name() =>
        Assert.Throws<ArgumentException>(() =>
            new ConfigurationBuilder().AddDiststore("c/", static options => options.LastKnownFile = "")
        );

    [Theory]
    [InlineData("application/json; charset=utf-8", true)]
    [InlineData("application/schema+json", true)]
    [InlineData("application/jsonl", false)]
    [InlineData("text/plain", false)]
    public async Task Only_the_members_of_json_become_keys(string contentType, bool isJson)
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("c/a", """{"b":1}""", new PutOptions { ContentType = contentType });

        using var configuration = (ConfigurationRoot)
            new ConfigurationBuilder()
                .AddDiststore("c/", options => options.Client.Addresses.Add(node.Address))
                .Build();

        Assert.Equal(isJson ? (null, "1") : ("""{"b":1}""", null), (configuration["a"], configuration["a:b"]));
    }

    [Fact]
    public async Task Without_the_cluster_the_application_starts_with_the_last_known_values_if_it_may()
    {
        string file = _folder["last.json"];
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();
        await client.PutAsync("c/a/b", "1");
        using (Build(new Network(), TimeSpan.FromMinutes(1), optional: false))
        {
            await Eventually.TrueAsync(() => File.Exists(file));
        }

        if (!OperatingSystem.IsWindows())
        {
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(file));
        }

        await client.PutAsync("c/a/b", "2");
        var network = new Network { IsDown = true };
        InvalidOperationException refused = Assert.Throws<InvalidOperationException>(() =>
            Build(network, TimeSpan.FromMilliseconds(200), optional: false)
        );
        Assert.Contains("'c/'", refused.Message, StringComparison.Ordinal);

        using ConfigurationRoot configuration = Build(network, TimeSpan.FromMilliseconds(200), optional: true);
        Assert.Equal("1", configuration["a:b"]);
        network.IsDown = false;
        await Eventually.TrueAsync(() => configuration["a:b"] == "2");

        ConfigurationRoot Build(Network network, TimeSpan timeout, bool optional) =>
            (ConfigurationRoot)
                new ConfigurationBuilder()
                    .AddDiststore("c/", options =>
                    {
                        options.Client.Addresses.Add(node.Address);
                        options.Client.CreateHandler = () => network.Connect();
                        options.LastKnownFile = file;
                        options.StartTimeout = timeout;
                        options.Optional = optional;
                    })
                    .Build();
    }

    [Fact]
    public void A_prefix_must_end_with_a_slash() =>
        Assert.Throws<ArgumentException>(() => new ConfigurationBuilder().AddDiststore("config/app"));

    private sealed class CountingSource(Uri address) : IConfigurationSource
    {
        public List<CountingProvider> Providers { get; } = [];

        public IConfigurationProvider Build(IConfigurationBuilder builder)
        {
            var provider = new CountingProvider();
            provider.Set("Diststore:Addresses:0", address.ToString());
            Providers.Add(provider);
            return provider;
        }
    }

    private sealed class CountingProvider : ConfigurationProvider, IDisposable
    {
        public int Loads { get; private set; }

        public bool IsDisposed { get; private set; }

        public override void Load() => Loads++;

        public void Dispose() => IsDisposed = true;
    }

    private sealed class MailOptions
    {
        public string? Sender { get; set; }

        public int Retries { get; set; }

        public string[] Hosts { get; set; } = [];
    }
}
