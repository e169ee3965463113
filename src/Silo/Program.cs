using System.Diagnostics.Metrics;
using Diststore.Hosting;
using Diststore.Logging;
using Diststore.Settings;
using Diststore.Silo;

if (CommandLine.AsksForHelp(args))
{
    Console.WriteLine(StartupBanner.Help());
    return 0;
}

if (CommandLine.AsksForVersion(args))
{
    Console.WriteLine(StartupBanner.Version());
    return 0;
}

FileRights.RestrictNewFilesToOwner();
SocketCompletions.RunInline();
using var signals = new StopSignals();
using var output = LineOutput.ToStandardOutput();
using Meter version = ProductVersion.CreateMeter();
try
{
    if (Printout.Of(args, SettingsReader.Table.All, static rest => SettingsReader.Read(rest).Nodes[0]) is { } text)
    {
        output.WriteLine(text);
        return 0;
    }

    StartupOptions options = SettingsReader.Read(args);
    output.UseFormatOf(options.Configuration);
    if (options.Offline is { } backup)
    {
        // Let a signal end the process at once. A partly restored directory does not count as a store.
        signals.Dispose();
        output.WriteLine(await OfflineOperations.RunAsync(backup, options.Nodes[0]));
        return 0;
    }

    foreach (SiloSettings node in options.Nodes)
    {
        PortCheck.Run(node);
    }

    using var logs = new NodeLogs(options, output);
    await using Clustering clustering = await Clustering.OpenAsync(options.Nodes[0], logs[0].Loggers);
    await using var nodes = new NodeGroup(options, logs, clustering, output);
    Task report = ServiceReport.RunAsync(() => nodes.State, nodes.IsAliveAsync, TimeProvider.System, signals.Stop);
    await nodes.StartAsync(signals.Stop);
    output.WriteLine(StartupBanner.Text(options));
    await nodes.RunAsync(signals.Stop);
    await report;
    return 0;
}
catch (Exception exception) when (exception is ConfigurationException or JoinRefusedException)
{
    LineOutput.WriteFinalError(exception.Message);
    return 1;
}
catch (OperationCanceledException) when (signals.Stop.IsCancellationRequested)
{
    return 0;
}
