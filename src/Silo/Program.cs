using System.CommandLine;
using System.CommandLine.Invocation;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using Diststore.Contracts;
using Diststore.Server.Connections;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Silo;
using Diststore.Silo.Hosting;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;

// diststored: runs the nodes of this process, or one offline operation such as a restore.
var command = new SiloCommand();
ParseResult arguments = command.ParseArguments(args);
if (arguments.Action is not (null or ParseErrorAction))
{
    return arguments.Invoke(); // --help or --version
}

FilePermissions.RestrictNewFilesToOwner();
SocketCompletions.RunInline();
CallPools.Limit();
using var signals = new StopSignals();
using Meter versionMeter = ProductVersion.CreateMeter();
try
{
    StartupOptions options = command.Read(arguments);
    if (arguments.GetValue(command.ExitWithInputOption))
    {
        new Thread(KillAtEndOfInput) { IsBackground = true }.Start();
    }

    if (arguments.GetValue(command.WhereOption))
    {
        // --where only prints the node's name and URL, for scripts.
        Console.WriteLine(options.Nodes[0].NameAndUrl);
    }
    else if (options.Offline is { } request)
    {
        await RunOfflineAsync(request, options.Nodes[0], signals);
    }
    else
    {
        await RunNodesAsync(options, signals.Stop);
    }

    return 0;
}
catch (Exception exception) when (exception is ConfigurationException or JoinRefusedException)
{
    await ConsoleLog.PrintErrorAsync(exception.Message);
    return 1;
}
catch (OperationCanceledException) when (signals.Stop.IsCancellationRequested)
{
    return 0;
}

static void KillAtEndOfInput()
{
    Console.OpenStandardInput().CopyTo(Stream.Null);
    Process.GetCurrentProcess().Kill();
}

static async Task RunOfflineAsync(OfflineRequest request, SiloSettings settings, StopSignals signals)
{
    // Remove the signal handlers, so that a signal terminates the process at once. That is safe, because a partly
    // restored directory is not a valid store.
    signals.Dispose();
    Console.WriteLine(await OfflineOperations.RunAsync(request, settings));
}

static async Task RunNodesAsync(StartupOptions options, CancellationToken stop)
{
    SiloSettings first = options.Nodes[0];
    using var freePorts = new FreePorts();
    if (first.TakesFreePorts)
    {
        freePorts.AssignTo(first, options.Configuration);
    }

    foreach (SiloSettings node in options.Nodes)
    {
        PortCheck.Run(node);
    }

    using var console = new ConsoleLog(options.Configuration, options.DefaultLogLevel);
    using var logs = new NodeLogs(options, console);
    await using Clustering clustering = await Clustering.OpenAsync(
        first,
        logs.ProcessLog.Loggers,
        logs.ProcessLog.Events.Recorder
    );
    await using var nodes = new NodeGroup(options, logs, clustering, console);

    // Reports the nodes' state to systemd, and tells systemd's watchdog that the nodes are alive.
    Task reporting = ServiceReport.RunAsync(() => nodes.State, nodes.IsAliveAsync, stop);

    await nodes.StartAsync(stop);
    if (first.TakesFreePorts)
    {
        Console.WriteLine(StartupBanner.Json(first));
    }

    console.PrintBanner(StartupBanner.Text(options));
    await nodes.RunAsync(stop);
    await reporting;
}
