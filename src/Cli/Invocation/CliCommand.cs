using System.CommandLine;

namespace Diststore.Cli.Invocation;

/// <summary>
/// A command with examples in its <c>--help</c>. A failure prints one sentence and sets the exit code.
/// </summary>
internal abstract class CliCommand : Command
{
    /// <param name="name">The name of the command.</param>
    /// <param name="description">One sentence.</param>
    /// <param name="shared">The options of all commands.</param>
    /// <param name="examples">Complete command lines, at least one.</param>
    protected CliCommand(string name, string description, SharedOptions shared, params string[] examples)
        : base(name, description)
    {
        Shared = shared;
        Examples = examples;
        SetAction(RunSafelyAsync);
    }

    /// <summary>Complete command lines.</summary>
    public IReadOnlyList<string> Examples { get; }

    protected Terminal Terminal => Shared.Terminal;

    /// <summary>The options of all commands.</summary>
    protected SharedOptions Shared { get; }

    protected OutputKind OutputOf(ParseResult parsed) => Shared.OutputOf(parsed);

    /// <summary>Prints a result in the chosen output format, and returns the exit code for success.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="json">The result for JSON output, of a type that <see cref="CliJson"/> knows.</param>
    /// <param name="plain">The line for plain output.</param>
    /// <param name="table">The line for people, if it differs from <paramref name="plain"/>.</param>
    protected async Task<int> PrintAsync(ParseResult parsed, object json, string plain, string? table = null)
    {
        string line = OutputOf(parsed) switch
        {
            OutputKind.Json => CliJson.Line(json),
            OutputKind.Plain => plain,
            _ => table ?? plain,
        };
        await Terminal.Text.WriteLineAsync(line);
        return ExitCode.Success;
    }

    protected void AddParameters(params ReadOnlySpan<Symbol> symbols)
    {
        foreach (Symbol symbol in symbols)
        {
            if (symbol is Argument argument)
            {
                Arguments.Add(argument);
            }
            else
            {
                // By default, a switch would take the next word if that is true or false.
                (symbol as Option<bool>)?.Arity = ArgumentArity.Zero;
                Options.Add((Option)symbol);
            }
        }
    }

    /// <summary>Runs the command and returns its exit code.</summary>
    protected abstract Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken);

    /// <summary>
    /// Maps the <see cref="ExitCode"/> of a failure to the code that the process exits with. A command with its own set
    /// of exit codes overrides this method.
    /// </summary>
    protected virtual int MapExitCode(int code) => code;

    private async Task<int> RunSafelyAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        try
        {
            int code = await RunAsync(parsed, cancellationToken);
            await Terminal.Text.FlushAsync(CancellationToken.None);
            return code;
        }
        catch (IOException exception) when (Failures.IsBrokenPipe(exception))
        {
            return MapExitCode(ExitCode.BrokenPipe);
        }
        catch (Exception exception) when (Failures.Of(exception) is { } failure)
        {
            Terminal.Report(failure.Message);
            return MapExitCode(failure.Code);
        }
    }
}
