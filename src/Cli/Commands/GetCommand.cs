using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Prints a value.</summary>
internal sealed class GetCommand : ClusterCommand
{
    private const int BufferBytes = 64 * 1024;

    private readonly Argument<string> _key = EntryOptions.Key();
    private readonly Option<bool> _strong = new("--strong")
    {
        Description = "Show every write that was acknowledged before.",
    };

    public GetCommand(SharedOptions shared)
        : base(
            "get",
            "Write the value of a key to standard output. Exit code 1: the key does not exist.",
            shared,
            "diststore get greeting",
            "diststore get images/logo.png > logo.png",
            "diststore get --strong greeting -o json"
        )
    {
        AddParameters(_key, _strong);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string key = parsed.GetRequiredValue(_key);
        ReadOptions? options = parsed.GetValue(_strong) ? ReadOptions.Strong : null;
        if (OutputOf(parsed) == OutputKind.Json)
        {
            if (await client.GetAsync(key, options, cancellationToken) is not { } entry)
            {
                return NotFound(key);
            }

            await Terminal.Text.WriteLineAsync(EntryJson.Line(entry));
            return ExitCode.Success;
        }

        await using OpenedEntry? opened = await client.OpenReadAsync(key, range: null, options, cancellationToken);
        if (opened is null)
        {
            return NotFound(key);
        }

        byte[] buffer = new byte[BufferBytes];
        while (true)
        {
            int count = await ServerContent.ReadAsync(
                opened.Content,
                buffer,
                "the value is incomplete",
                cancellationToken
            );
            if (count == 0)
            {
                break;
            }

            await Terminal.Output.WriteAsync(buffer.AsMemory(0, count), cancellationToken);
        }

        if (Terminal.IsOutputTerminal)
        {
            // Begins a new line for the prompt of the shell.
            await Terminal.Text.WriteLineAsync();
        }

        return ExitCode.Success;
    }

    private int NotFound(string key)
    {
        Terminal.Report($"the key {EscapedText.Of(key)} does not exist");
        return ExitCode.Negative;
    }
}
