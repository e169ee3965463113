using System.CommandLine;
using System.CommandLine.Invocation;
using System.Diagnostics.Metrics;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Nodes;
using Diststore.Gateway;
using Diststore.Gateway.Settings;
using Diststore.Server.Connections;
using Diststore.Server.Hosting;
using Diststore.Server.Http;
using Diststore.Server.Settings;

// The stand-alone gateway: the HTTP API over an Orleans client.
var command = new GatewayCommand();
ParseResult arguments = command.ParseArguments(args);
if (arguments.Action is not (null or ParseErrorAction))
{
    return arguments.Invoke(); // --help or --version
}

SocketCompletions.RunInline();
using Meter version = ProductVersion.CreateMeter();
GatewaySettings settings;
IConfiguration configuration;
string? warning;
ConsoleLog opened;
try
{
    (settings, configuration, warning) = command.Read(arguments);
    if (arguments.GetValue(command.Where))
    {
        Console.WriteLine(settings.NameAndUrl);
        return 0;
    }

    opened = new ConsoleLog(configuration);
}
catch (ConfigurationException exception)
{
    return await RefuseAsync(exception.Message);
}

using ConsoleLog log = opened;
WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(
    new WebApplicationOptions { ApplicationName = "Diststore.Gateway" }
);
builder.Configuration.AddConfiguration(configuration);
log.AddTo(builder.Logging);
builder.WebHost.UseKestrelCore();
builder.Services.AddDiststoreHttp(settings.ApplyTo);
builder.Services.AddSingleton(settings).AddSingleton(TimeProvider.System);
builder.Services.AddSingleton(GatewayCopies.Of(settings, TimeProvider.System));
settings.AddConnectionGuard(builder.Services);
builder.Services.AddSingleton<NodePool>().AddSingleton<ClusterDiststore>();
builder.Services.AddSingleton<IClusterStats>(static provider => new SharedStats(
    provider.GetRequiredService<ClusterDiststore>(),
    TimeProvider.System
));
builder.Services.AddSingleton<IDiststore>(static provider => provider.GetRequiredService<ClusterDiststore>());
builder.Services.AddSingleton<INodeAccess>(static provider => provider.GetRequiredService<ClusterDiststore>());
builder.Services.AddSingleton<IClusterEvents>(static provider => provider.GetRequiredService<ClusterDiststore>());
builder.Services.AddHostedService<ClusterConnection>();
builder.Services.AddHostedService<OpenGatewayCheck>();
settings.Listen(builder);
settings.ListenForRedis(builder, static services => services.GetRequiredService<ClusterDiststore>());

await using WebApplication app = builder.Build();

// Closing the terminal stops the gateway like Ctrl-C.
using var hangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP, signal =>
{
    signal.Cancel = true;
    app.Lifetime.StopApplication();
});
var meters = app.Services.GetRequiredService<IMeterFactory>();
app.Services.GetRequiredService<GatewayCopies>().Observe(meters);
var store = app.Services.GetRequiredService<ClusterDiststore>();
meters
    .CreateFor(settings.Node.Name, GatewayCopies.MeterName)
    .ObserveAvailability(NodeMeters.TagOf(settings.Node.Name), () => store.Availability);
app.Use(
    static (context, next) =>
        HttpMethods.IsPost(context.Request.Method)
        && context.Request.Path.StartsWithSegments("/v1/cluster", StringComparison.Ordinal)
            ? ForwardTokenAsync(context, next)
            : next(context)
);
app.UseDiststore();
try
{
    await app.StartAsync();
}
catch (Exception exception) when (exception is IOException or SocketException)
{
    return await RefuseAsync(
        $"cannot listen on {settings.Url} (Diststore:Node:Address, Diststore:Http:Port, Diststore:Https:Port, Diststore:Redis:Port): {exception.Message}"
    );
}

// Kestrel calls every port a URL.
string urls = string.Join(' ', app.Urls.SkipLast(settings.RedisPorts.Count()));
string banner =
    $"Diststore gateway {ProductVersion.Text} on {urls}{settings.RedisPortsText}, "
    + $"cluster '{settings.Cluster.Id}'. Ctrl-C stops it.";
log.PrintBanner(warning is null ? banner : $"{banner}\nWarning: {warning}");

// The gateway is alive if the thread pool runs tasks.
Task report = ServiceReport.RunAsync(
    () => ServiceState.Of(store.NotReadyReason, store.Availability.Reason),
    static () => Task.Run(static () => true),
    TimeProvider.System,
    app.Lifetime.ApplicationStopping
);
await app.WaitForShutdownAsync();
await report;
return 0;

// Prints why the process ends and returns its exit code.
static async Task<int> RefuseAsync(string problem)
{
    await ConsoleLog.PrintErrorAsync($"Diststore gateway: {problem.TrimEnd('.').ReplaceLineEndings(" ")}.");
    return 1;
}

// Nodes check the token of administrative requests themselves. The method is asynchronous, so that the token stays in
// the flow of this request.
static async Task ForwardTokenAsync(HttpContext context, RequestDelegate next)
{
    OperatorToken.Attach(context.Request.Headers.Authorization);
    await next(context);
}
