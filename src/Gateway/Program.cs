using System.CommandLine;
using System.CommandLine.Invocation;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Diststore.Contracts;
using Diststore.Gateway;
using Diststore.Gateway.Settings;
using Diststore.Server.Connections;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;

// The stand-alone gateway: the HTTP API and the Redis protocol over Orleans clients.
var command = new GatewayCommand();
ParseResult arguments = command.ParseArguments(args);
if (arguments.Action is not (null or ParseErrorAction))
{
    return arguments.Invoke(); // --help or --version
}

// Settings of the whole process, which have to precede the first socket.
SocketCompletions.RunInline();
CallPools.Limit();
using Meter version = ProductVersion.CreateMeter();
try
{
    (GatewaySettings settings, IConfiguration configuration, string? warning) = command.Read(arguments);

    // The option Where only prints the gateway's name and URL, and starts nothing.
    if (arguments.GetValue(command.WhereOption))
    {
        Console.WriteLine(settings.NameAndUrl);
        return 0;
    }

    using var log = new ConsoleLog(configuration);
    await using WebApplication app = GatewayHostFactory.Build(settings, configuration, log);
    using PosixSignalRegistration hangUpHandler = StopWhenTerminalCloses(app);
    await StartAsync(app, settings);
    log.PrintBanner(Banner(app, settings, warning));
    await RunUntilStoppedAsync(app);
    return Environment.ExitCode;
}
catch (ConfigurationException exception)
{
    string problem = exception.Message.TrimEnd('.').ReplaceLineEndings(" ");
    await ConsoleLog.PrintErrorAsync($"Diststore gateway: {problem}.");
    return 1;
}

static PosixSignalRegistration StopWhenTerminalCloses(WebApplication app)
{
    return PosixSignalRegistration.Create(PosixSignal.SIGHUP, Stop);

    void Stop(PosixSignalContext signal)
    {
        signal.Cancel = true;
        app.Lifetime.StopApplication();
    }
}

static async Task StartAsync(WebApplication app, GatewaySettings settings)
{
    try
    {
        await app.StartAsync();
    }
    catch (Exception exception) when (exception is IOException or SocketException)
    {
        const string SettingNames =
            "Diststore:Node:Address, Diststore:Http:Port, Diststore:Https:Port, Diststore:Redis:Port, "
            + "Diststore:Http:HealthPort";
        throw new ConfigurationException($"cannot listen: {exception.Message} Check {SettingNames}.");
    }
}

static string Banner(WebApplication app, GatewaySettings settings, string? warning)
{
    // Kestrel lists the ports for health checks and for Redis as URLs too, after those of the HTTP API.
    int redisUrls = settings.RedisPorts.Count() * settings.WithLoopback(settings.RedisAddress).Count;
    string urls = string.Join(' ', app.Urls.SkipLast(settings.HealthAddresses.Count + redisUrls));
    string banner =
        $"Diststore gateway {ProductVersion.Text} on {urls}{settings.RedisPortsText}, "
        + $"cluster '{settings.Cluster.Id}'. Ctrl-C stops it.";
    return warning is null ? banner : $"{banner}\nWarning: {warning}";
}

// Waits until the gateway stops, and meanwhile reports the gateway's state to systemd.
static async Task RunUntilStoppedAsync(WebApplication app)
{
    var cluster = app.Services.GetRequiredService<OperatorCalls>();
    var clock = Stopwatch.StartNew();
    Task report = ServiceReport.RunAsync(ReadState, CheckThreadPoolAsync, app.Lifetime.ApplicationStopping);
    await app.WaitForShutdownAsync();
    await report;

    // The start ends even without a cluster. Otherwise the machine's boot would wait for other machines.
    ServiceState ReadState()
    {
        const int MaxStartSeconds = 30;
        var state = ServiceState.Of(cluster.NotReadyReason, cluster.Availability.Reason);
        return clock.Elapsed.TotalSeconds < MaxStartSeconds ? state : state with { IsReady = true };
    }
}

// The gateway counts as alive if the thread pool runs tasks.
static Task<bool> CheckThreadPoolAsync() => Task.Run(static () => true);
