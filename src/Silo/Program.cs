using System.CommandLine;
using System.CommandLine.Invocation;
using System.Diagnostics.Metrics;
using Diststore.Server.Connections;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Silo;
using Diststore.Silo.Hosting;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;

var command = new SiloCommand();
ParseResult arguments = command.ParseArguments(args);
if (arguments.Action is not (null or ParseErrorAction))
{
    return arguments.Invoke(); // --help or --version
}

FileRights.RestrictNewFilesToOwner();
SocketCompletions.RunInline();
using var signals = new StopSignals();
using Meter version = ProductVersion.CreateMeter();
try
{
    StartupOptions options = command.Read(arguments);
    if (arguments.GetValue(command.Where))
    {
        Console.WriteLine(options.Nodes[0].NameAndUrl);
        return 0;
    }

    if (options.Offline is { } backup)
    {
        // Let a signal end the process at once. A partly restored directory does not count as a store.
        signals.Dispose();
        Console.WriteLine(await OfflineOperations.RunAsync(backup, options.Nodes[0]));
        return 0;
    }

    foreach (SiloSettings node in options.Nodes)
    {
        PortCheck.Run(node);
    }

    // Several nodes in one process are for trying Diststore. Their log would hide the lines to try.
    LogLevel level = options.Nodes.Count > 1 ? LogLevel.Warning : LogLevel.Information;
    using var log = new ConsoleLog(options.Configuration, level);
    using var logs = new NodeLogs(options, log);
    await using Clustering clustering = await Clustering.OpenAsync(
        options.Nodes[0],
        logs[0].Loggers,
        logs[0].Events.Recorder
    );
    await using var nodes = new NodeGroup(options, logs, clustering, log);
    Task report = ServiceReport.RunAsync(() => nodes.State, nodes.IsAliveAsync, TimeProvider.System, signals.Stop);
    await nodes.StartAsync(signals.Stop);
    log.PrintBanner(StartupBanner.Text(options));
    await nodes.RunAsync(signals.Stop);
    await report;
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
