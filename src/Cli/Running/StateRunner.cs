using System.Diagnostics;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Running;

/// <summary>Runs a command with the state of some keys: at the start, and after each burst of changes.</summary>
internal sealed class StateRunner(Terminal terminal, string[] command)
{
    private bool _hasRun;

    /// <summary>Runs until it is canceled. After the first run, it waits through an outage of any length.</summary>
    public async Task FollowAsync(DiststoreClient client, WatchOptions watch, CancellationToken cancellationToken)
    {
        var selection = KeySelection.Of(watch.Prefix ?? "");
        while (true)
        {
            try
            {
                await KeyStates.FollowAsync(client, watch, TimeProvider.System, RunAsync, cancellationToken);
            }
            catch (DiststoreUnavailableException e) when (_hasRun)
            {
                terminal.Report(Failures.MessageOf(e));
            }
        }

        async Task RunAsync(IEnumerable<DiststoreEntry> entries)
        {
            string state = EntryJson.Line(json =>
            {
                foreach (DiststoreEntry entry in entries.Where(entry => selection.Includes(entry.Key)))
                {
                    json.WritePropertyName(entry.Key);
                    WriteValue(json, entry);
                }
            });
            await RunOnceAsync(state, cancellationToken);
        }
    }

    private static void WriteValue(Utf8JsonWriter json, DiststoreEntry entry)
    {
        if (CollectionInfo.Of(entry.Info) is not null)
        {
            json.WriteNullValue();
        }
        else if (Utf8.IsValid(entry.Value.Span))
        {
            json.WriteStringValue(entry.Value.Span);
        }
        else
        {
            json.WriteStartObject();
            json.WriteBase64String("base64", entry.Value.Span);
            json.WriteEndObject();
        }
    }

    // The command is no process group of its own, because it may start a server that must outlive it.
    private async Task RunOnceAsync(string state, CancellationToken cancellationToken)
    {
        using Process process = ProcessGroup.Start(new(command[0], command[1..]) { RedirectStandardInput = true });
        await using CancellationTokenRegistration stop = cancellationToken.Register(() =>
            process.Kill(entireProcessTree: true)
        );
        try
        {
            await using Stream input = process.StandardInput.BaseStream;
            await input.WriteAsync(Encoding.UTF8.GetBytes(state + '\n'), cancellationToken);
        }
        catch (IOException)
        {
            // The command has closed its input, because it does not need the state.
        }

        await process.WaitForExitAsync(cancellationToken);
        _hasRun = true;
        if (process.ExitCode != 0)
        {
            terminal.Report($"{command[0]} exited with code {process.ExitCode}; it runs again after the next change");
        }
    }
}
