using System.Text;
using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>The terminal, environment and interrupts of a command.</summary>
internal sealed record Surroundings
{
    /// <summary>The input at a prompt, or null without a terminal.</summary>
    public string? Typed { get; init; }

    /// <summary>Standard input, instead of <see cref="Typed"/>.</summary>
    public Stream? Input { get; init; }

    public bool IsOutputTerminal { get; init; }

    public Dictionary<string, string> Environment { get; init; } = [];

    public CancellationToken Interrupt { get; init; }

    /// <summary>Receives standard output.</summary>
    public MemoryStream Output { get; init; } = new();

    /// <summary>Receives standard error, unless the output is a terminal.</summary>
    public StringWriter? Error { get; init; }

    public Task<CliRun> RunAsync(TestServer server, params string[] args) =>
        RunAsync([.. args, "--url", $"http://127.0.0.1:{server.Port}"]);

    public async Task<CliRun> RunAsync(params string[] args)
    {
        using StringWriter error = Error ?? new StringWriter();
        var text = new StreamWriter(Output, leaveOpen: true) { AutoFlush = true };
        TextWriter messages = IsOutputTerminal ? text : error; // a terminal shows both streams
        using var terminal = new Terminal(
            Input ?? new MemoryStream(Encoding.UTF8.GetBytes($"{Typed}\n")),
            Output,
            text,
            messages
        )
        {
            CanPrompt = Typed is not null,
            IsOutputTerminal = IsOutputTerminal,
            IsErrorTerminal = IsOutputTerminal,
            Variables = name => Environment.GetValueOrDefault(name),
        };
        int code = await CommandLine.RunAsync(args, terminal, Interrupt);
        return new CliRun(code, Output.ToArray(), error.ToString());
    }
}
